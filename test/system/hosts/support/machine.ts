import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { CHECKOUT, NODE } from "../../../support/process/sandbox.ts";
import type { NetworkInterface } from "./vpc.ts";

const RESTART = "systemctl restart raft-lite";
const RESTARTED = ".restarted";

/** Stand-ins for the programs that the docs call. `systemctl` prints its words, and waits for `Machine.type` to act on them. */
const PROGRAMS = {
  "raft-lite": `exec "${NODE}" "${CHECKOUT}/bin/raft-lite.js" "$@"`,
  sudo: 'exec "$@"',
  systemctl: `printf '\\n%s\\n' "systemctl $*"
for _ in $(seq 1200); do rm ${RESTARTED} 2>/dev/null && exit; sleep 0.05; done; exit 1`,
};

/** A node in a terminal of its own. */
export interface StartedNode {
  readonly id: string;
  readonly port: number;
  readonly line: string;
  readonly machine: Machine;
  readonly process: Running;
}

/** A network namespace with a working directory and an /etc/hosts of its own, at which shell commands are typed. */
export class Machine {
  readonly address: string;
  readonly directory: string;
  /** Every start of a node here. */
  readonly starts: StartedNode[] = [];
  readonly #sandbox: Sandbox;
  readonly #network: NetworkInterface;

  /** `hosts`: the lines of its /etc/hosts. */
  constructor(sandbox: Sandbox, network: NetworkInterface, hosts: readonly string[]) {
    this.#sandbox = sandbox;
    this.#network = network;
    this.address = network.address;
    this.directory = sandbox.folder(network.address);
    writeFileSync(join(this.directory, ".hosts"), ["127.0.0.1 localhost", ...hosts, ""].join("\n"));
    const programs = sandbox.folder(join(network.address, ".bin"));
    for (const [name, script] of Object.entries(PROGRAMS))
      writeFileSync(join(programs, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }

  get nodes(): StartedNode[] {
    return this.starts.filter(({ process }) => process.ending === null);
  }

  /** Starts a script without waiting for it. Its last command replaces the shell, so that signals reach the command. */
  spawn(script: string): Running {
    const [program, ...enter] = this.#network.enter;
    const prepare = 'mount --bind .hosts /etc/hosts && exec bash -e -o pipefail -c "$0"';
    const words = [...enter, "unshare", "--mount", "sh", "-c", prepare, script];
    const env = { PATH: `${join(this.directory, ".bin")}:${process.env.PATH}`, HOME: this.directory };
    return this.#sandbox.run(this.address, program!, words, { cwd: this.directory, env });
  }

  /** Runs a script that must succeed, and returns its standard output. */
  async type(script: string): Promise<string> {
    const shell = this.spawn(script);
    if (script.includes(RESTART)) {
      await shell.line(RESTART);
      await this.restart(this.nodes[0]!);
      writeFileSync(join(this.directory, RESTARTED), "");
    }
    expect((await shell.ended()).code, shell.transcript()).toBe(0);
    return shell.stdout;
  }

  /** Starts a node with this command line, without waiting until it is ready. */
  start(line: string): StartedNode {
    const id = /--id (\w+)/.exec(line)![1]!;
    const port = Number(/--port (\d+)/.exec(line)?.[1] ?? 8000);
    const node = { id, port, line, machine: this, process: this.spawn(line) };
    this.starts.push(node);
    return node;
  }

  /** Restarts a node like systemd: resolves when the new process exists, before it serves. */
  async restart(node: StartedNode, line = node.line): Promise<void> {
    await stop(node);
    this.start(line);
  }

  /** Kills the machine's nodes and deletes their data. */
  async loseDisk(): Promise<void> {
    await Promise.all(this.nodes.map(({ process }) => process.kill()));
    rmSync(join(this.directory, ".raft-lite"), { recursive: true });
  }
}

export async function stop({ process }: StartedNode): Promise<void> {
  process.signal("SIGTERM");
  expect((await process.ended()).code, process.transcript()).toBe(0);
}
