import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { chmodSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import type { CloudConfig } from "../../../cli/ec2/support/launch.ts";
import type { CommandOutcome } from "../../../cli/ec2/support/ssm-commands.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { NODE } from "../../../support/process/sandbox.ts";
import { NODE_24, stockNode } from "../../../support/stock-node.ts";
import { until } from "../../../support/until.ts";
import type { Cloud } from "./cloud.ts";
import type { Volume } from "./volume.ts";
import type { NetworkInterface } from "./vpc.ts";

const BY_ID = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_";
const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/** The timeout of the host's scripts, shortened from ten minutes so that a test of a failure ends quickly. */
const TIMEOUT_SECONDS = "20";

export interface Outcome {
  readonly code: number;
  /** The command's stdout and stderr. */
  readonly output: string;
}

/** A machine: its own processes, files, journal and name under a systemd of its own, on an interface of the network. */
export class Host {
  readonly name: string;
  readonly networkInterface: NetworkInterface;
  readonly #process: Running;
  readonly #pid: number;

  private constructor(name: string, networkInterface: NetworkInterface, process: Running, pid: number) {
    this.name = name;
    this.networkInterface = networkInterface;
    this.#process = process;
    this.#pid = pid;
  }

  static async boot(
    sandbox: Sandbox,
    name: string,
    networkInterface: NetworkInterface,
    cloud: Cloud,
  ): Promise<Host> {
    const place = mkdtempSync(join(sandbox.directory, `${name}-`));
    const unique = place.replaceAll("/", "-").replace(/^-/, "");
    const words = [
      join(import.meta.dirname, "enter-host"),
      unique,
      place,
      NODE,
      stockNode(NODE_24),
      cloud.directory,
    ];
    const process = networkInterface.spawn(`host ${name}`, words[0]!, words.slice(1));
    sandbox.atEnd(async () => {
      await process.ended();
      await removeGroups(unique);
    });
    const pid = await until(`${name} boots`, () => {
      if (process.ending !== null) throw new Error(process.transcript());
      const child = Number(readFileSync(`/proc/${process.pid}/task/${process.pid}/children`, "utf8").trim());
      return child > 0 && readFileSync(`/proc/${child}/comm`, "utf8") === "systemd\n" && child;
    });
    const host = new Host(name, networkInterface, process, pid);
    await until(`${name} has started`, async () => {
      const { output } = await host.run("systemctl", "is-system-running");
      return /^(running|degraded)/.test(output);
    });
    return host;
  }

  /** The nsenter arguments that run a command on this host. */
  get #enter(): string[] {
    const environment = ["env", "-i", `PATH=${PATH}`, `RAFT_PATIENCE_SECONDS=${TIMEOUT_SECONDS}`, "LC_ALL=C"];
    return ["-t", String(this.#pid), "-m", "-p", "-n", "-u", "-i", "-C", "-r", "-w", ...environment];
  }

  run(...command: string[]): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      execFile("nsenter", [...this.#enter, ...command], (error, stdout, stderr) => {
        if (typeof (error?.code ?? 0) === "number")
          resolve({ code: Number(error?.code ?? 0), output: stdout + stderr });
        else reject(error);
      });
    });
  }

  /** Runs a script as the agent of Systems Manager does: from a file, by sh, with stdout and stderr apart. */
  runScript(lines: readonly string[]): Promise<CommandOutcome> {
    const file = `/run/script-${randomUUID()}`;
    this.write(file, `${lines.join("\n")}\n`);
    return new Promise((resolve) => {
      execFile("nsenter", [...this.#enter, "sh", file], (error, stdout, stderr) =>
        resolve({ exitCode: error === null ? 0 : Number(error.code) || 1, stdout, stderr }),
      );
    });
  }

  /** Like `run`, but throws unless the exit code is 0. Resolves with the output. */
  async outputOf(...command: string[]): Promise<string> {
    const { code, output } = await this.run(...command);
    if (code !== 0) throw new Error(`${this.name}: ${command.join(" ")} ended with ${code}:\n${output}`);
    return output;
  }

  /** Starts a long-running process on this host. */
  spawn(sandbox: Sandbox, name: string, ...command: string[]): Running {
    return sandbox.run(name, "nsenter", [...this.#enter, ...command]);
  }

  read(path: string): string {
    return readFileSync(this.#path(path), "utf8");
  }

  write(path: string, content: string, mode = 0o644): void {
    mkdirSync(dirname(this.#path(path)), { recursive: true });
    writeFileSync(this.#path(path), content);
    chmodSync(this.#path(path), mode);
  }

  #path(path: string): string {
    return `/proc/${this.#pid}/root${path}`;
  }

  /** Attaches a volume, under a device name that contains its id, or under the name that older instance types use. */
  async attach(volume: Volume, as: "id" | "name" = "id"): Promise<void> {
    const [major, minor] = volume.numbers.map(String) as [string, string];
    const number = volume.id.replace("-", "");
    const device = as === "name" ? "/dev/sdf" : `/dev/nvme-${number}`;
    await this.outputOf("mknod", device, "b", major, minor);
    if (as === "name") return;
    await this.outputOf("mkdir", "-p", dirname(BY_ID));
    await this.outputOf("ln", "-s", device, `${BY_ID}${number}`);
  }

  /** Applies user data as cloud-init does at the first boot. Resolves with the outcome of the last command. */
  async firstStart(userData: string): Promise<Outcome> {
    this.writeFiles(userData);
    let last: Outcome = { code: 0, output: "" };
    for (const command of this.commandsOf(userData)) last = await this.run(...command);
    return last;
  }

  writeFiles(userData: string): void {
    for (const { path, permissions, content } of (parse(userData) as CloudConfig).write_files) {
      this.write(path, content, Number.parseInt(permissions, 8));
    }
  }

  commandsOf(userData: string): readonly (readonly string[])[] {
    return (parse(userData) as CloudConfig).runcmd;
  }

  /** Simulates a power failure: all of the host's processes are killed at once. */
  async powerOff(): Promise<void> {
    process.kill(this.#pid, "SIGKILL");
    await this.#process.ended();
  }
}

/** Removes a host's control groups, waiting until all its processes have exited. */
function removeGroups(name: string): Promise<true> {
  return until(`the control groups of ${name} are empty`, () => {
    for (const group of globSync(`/sys/fs/cgroup/**/${name}/**/`).sort((a, b) => b.length - a.length)) {
      rmdirSync(group);
    }
    return true;
  });
}
