import { join } from "node:path";
import { withCompileCache } from "../../../support/builds.ts";
import { Cluster } from "../../../support/process/cluster.ts";
import { call } from "../../../support/process/http.ts";
import type { NodeSpec } from "../../../support/process/node.ts";
import { ProcessNode } from "../../../support/process/node.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { NODE } from "../../../support/process/sandbox.ts";
import { until } from "../../../support/until.ts";
import type { Release } from "./release.ts";
import { PRESENT } from "./release.ts";

const MAIN = "test/system/compat/support/ledger-node.ts";

/**
 * `released` is ledger.ts. `converting` is ledger-object.ts with `legacy`, and `object` is the same without it. `hanging` is
 * `object` with an alarm that never finishes.
 */
export type LedgerProgram = "released" | "converting" | "object" | "hanging";

interface Installed {
  program: LedgerProgram;
  release: Release;
}

/** A process that runs a ledger with `startNode`. Its program can be replaced between two starts. */
export class LedgerNode extends ProcessNode {
  readonly #installed: Installed;

  constructor(sandbox: Sandbox, spec: NodeSpec) {
    const installed: Installed = { program: "object", release: PRESENT };
    const raftLite = (name: string, args: readonly string[]) => {
      const { program, release } = installed;
      const words = [join(release.folder, MAIN), ...args, "--program", program];
      return sandbox.run(`${name}, ${program}, ${release.name} release`, NODE, words, {
        env: withCompileCache(),
      });
    };
    super({ directory: sandbox.directory, raftLite }, spec);
    this.#installed = installed;
  }

  /** Stops the node if it is running, and starts it with `program`. Does not wait until it is ready. */
  async deploy(program: LedgerProgram, release = PRESENT): Promise<void> {
    if (this.running) await this.stop();
    Object.assign(this.#installed, { program, release });
    this.start();
  }

  /** A linearizable read, once the node answers it. */
  read<Value = { entries: string[]; memos: string[] }>(name: "all" | "reminder" = "all"): Promise<Value> {
    return until(`${this.id} answers the read ${name}`, async () => {
      const { status, text } = await call(`${this.url}/read/${name}`);
      if (status !== 200) throw new Error(`${status} ${text}`);
      return JSON.parse(text) as Value;
    });
  }

  /** Waits until the alarm has cleared the reminder's time, and resolves with the reminder. */
  untilRung(): Promise<{ at: number | null; rung: string[]; migrated: number }> {
    return until(`the alarm has rung, as ${this.id} tells`, async () => {
      const reminder = await this.read<{ at: number | null; rung: string[]; migrated: number }>("reminder");
      return reminder.at === null && reminder;
    });
  }

  /** Sends a command once, when there is a leader. Resolves with the body of the response, and its status. */
  async send(name: string, argument?: unknown): Promise<Record<string, unknown>> {
    await until(`${this.id} knows a leader`, async () => (await this.status("?log=0")).leader);
    const { status, text } = await this.command(`${name} ${JSON.stringify(argument) ?? ""}`);
    return { ...JSON.parse(text), status };
  }
}

/** Nodes that list each other, and are not started. */
export async function ledgerNodes(sandbox: Sandbox, ids: string): Promise<Cluster<LedgerNode>> {
  const ports = await sandbox.ports(ids.length);
  const nodes = [...ids].map((id, at) => {
    const peers = ports.filter((port) => port !== ports[at]).map((port) => `http://127.0.0.1:${port}`);
    return new LedgerNode(sandbox, {
      id,
      port: ports[at]!,
      words: peers.length > 0 ? ["--peers", peers.join()] : [],
    });
  });
  return new Cluster(nodes);
}

/** Restores a backup as node N, which is not started. */
export async function restoreLedger(sandbox: Sandbox, file: string, id = "N"): Promise<LedgerNode> {
  const node = (await ledgerNodes(sandbox, id)).node(id);
  const words = ["restore", file, "--data-dir", node.dataDirectory, "--id", id, "--port", String(node.port)];
  const { code } = await sandbox.raftLite("restore", words).ended();
  if (code !== 0) throw new Error(`restore ended with ${code}`);
  return node;
}
