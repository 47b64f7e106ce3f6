import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findTool } from "../../../support/process/find-tool.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { CHECKOUT } from "../../../support/process/sandbox.ts";

/** An address of the namespace's loopback interface, for programs that refuse 127.0.0.1. */
export const OWN_ADDRESS = "10.99.0.1";

/** Whether this machine can run these programs in a `Namespace`. */
export function canRun(...programs: string[]): boolean {
  const needed = ["unshare", "nsenter", "ip", ...programs];
  return process.getuid?.() === 0 && needed.every((name) => findTool(name) !== null);
}

/** A private network without a route out, with private mounts and processes. All of them end with the sandbox. */
export class Namespace {
  readonly sandbox: Sandbox;
  /** A copy of deploy/, and the working directory of all scripts. */
  readonly directory: string;
  /** Only PATH is inherited, so that no program finds the user's own engine or cluster. */
  readonly env: NodeJS.ProcessEnv;
  readonly #pid: number;

  private constructor(sandbox: Sandbox, pid: number) {
    this.sandbox = sandbox;
    this.directory = sandbox.folder("deploy");
    this.env = { PATH: `${sandbox.folder("bin")}:${process.env.PATH}`, HOME: sandbox.folder("home") };
    this.#pid = pid;
    cpSync(join(CHECKOUT, "deploy"), this.directory, {
      recursive: true,
      filter: (path) => !path.endsWith(".tgz"),
    });
  }

  static async open(sandbox: Sandbox): Promise<Namespace> {
    writeFileSync(join(sandbox.directory, "resolv.conf"), `nameserver ${OWN_ADDRESS}\n`);
    const script = `
      ip link set lo up
      ip address add ${OWN_ADDRESS}/32 dev lo
      mount --bind resolv.conf /etc/resolv.conf
      for path in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs $path; done
      echo ready
      sleep infinity & wait`;
    const flags = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"];
    const holder = sandbox.run("namespace", "unshare", [...flags, "bash", "-ec", script]);
    await holder.line("ready");
    return new Namespace(sandbox, holder.pid);
  }

  start(script: string, ...args: string[]): Running {
    const flags = [
      `--target=${this.#pid}`,
      "--net",
      "--mount",
      `--pid=/proc/${this.#pid}/ns/pid_for_children`,
    ];
    const words = [...flags, "env", "-C", this.directory, "bash", "-ec", script, "bash", ...args];
    return this.sandbox.run("script", "nsenter", words, { env: this.env });
  }

  /** Returns the script's output. Throws if the script fails. */
  async run(script: string, ...args: string[]): Promise<string> {
    const running = this.start(script, ...args);
    const { code } = await running.ended(180_000);
    if (code !== 0) throw new Error(running.transcript());
    return running.stdout.trim();
  }
}
