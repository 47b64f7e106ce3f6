import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import { userData } from "../../../../cli/ec2/plan/user-data.ts";
import type { CloudConfig } from "./launch.ts";
import { launchOf } from "./launch.ts";
import type { ToolRun } from "./tool.ts";

/**
 * Runs the user data's boot script below a temporary directory, with a file as its data volume. The programs that read
 * and format the volume are real. Those that would change this machine do nothing.
 */
export class BootMachine implements Disposable {
  readonly #root: string = mkdtempSync(join(tmpdir(), "raft-lite-boot-"));
  readonly #volume: string;

  constructor(content: Uint8Array) {
    const launch = launchOf();
    const { write_files } = parse(userData(launch)) as CloudConfig;
    for (const { path, content: text } of write_files) this.#write(path, this.#confined(text));
    for (const name of ["systemctl", "udevadm", "mount", "mountpoint"]) this.replace(name, "");
    this.shell("cp opt/raft-lite/fetch opt/raft-lite/real-fetch");
    for (const path of ["opt/raft-lite/fetch", "etc/fstab", "etc/systemd/system/other"])
      this.#write(path, "");
    const name = `nvme-Amazon_Elastic_Block_Store_${launch.volumeId.replace("-", "")}`;
    this.#volume = this.#write(`dev/disk/by-id/${name}`, content);
  }

  /** Runs shell commands in which `$volume` is the volume, and returns their output. Throws if one fails. */
  shell(commands: string): string {
    const { status, output } = this.run(commands);
    if (status !== 0) throw new Error(`${commands}: ${output}`);
    return output.trim();
  }

  boot(): ToolRun {
    return this.run("opt/raft-lite/boot");
  }

  /** Copies a script of the bundle into `folder`, and returns a function that runs it. */
  add(name: string, folder: string): () => ToolRun {
    const text = readFileSync(join(import.meta.dirname, "../../../../cli/ec2/bundle", name), "utf8");
    this.#write(`${folder}/${name}`, this.#confined(text));
    return () => this.run(`${folder}/${name}`);
  }

  /** Replaces a program with shell commands, in which `real` runs that program. */
  replace(name: string, commands: string): void {
    this.#write(`bin/${name}`, `#!/bin/bash\nreal() { PATH=\${PATH#*:} ${name} "$@"; }\n${commands}\n`);
  }

  restore(name: string): void {
    rmSync(join(this.#root, "bin", name));
  }

  [Symbol.dispose](): void {
    rmSync(this.#root, { recursive: true });
  }

  /** Like `shell`, but returns a failure too. */
  run(commands: string): ToolRun {
    const PATH = `${this.#root}/bin:${process.env.PATH}:/usr/sbin:/sbin`;
    const { status, stdout, stderr } = spawnSync("bash", ["-ec", commands], {
      cwd: this.#root,
      env: { PATH, HOME: this.#root, volume: this.#volume, RAFT_PATIENCE_SECONDS: "5" },
      encoding: "utf8",
    });
    return { status, output: stdout + stderr };
  }

  /** Moves the paths of a script below this machine's directory. */
  #confined(script: string): string {
    return script
      .replace(/\/(etc|var|opt|run|usr|dev(?!\/null))\//g, `${this.#root}/$1/`)
      .replaceAll("[ -b ", "[ -f ");
  }

  #write(path: string, content: string | Uint8Array): string {
    const file = join(this.#root, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, content, { mode: 0o755 });
    return file;
  }
}
