import type { Entry } from "../../shared/raft/types.ts";
import { printable } from "../../shared/text/printable.ts";
import type { SimNode } from "./sim-node.ts";

/** How long a client's request or response is shown in flight. */
export const CLIENT_LATENCY_MS = 40;
/** The picture has room for this many clients. */
const MAX_CLIENTS = 2;
/** Longer than the client of Figure 8 has to wait for its OK. */
const CLIENT_TIMEOUT_MS = 3000;

/**
 * A simulated client that sends one command to one node. It gets OK only when that node has committed the command. If the
 * node crashes, the client waits until its timeout, as if it asked again after the restart.
 */
export interface SimClient {
  readonly node: string;
  readonly command: string;
  readonly state: "sending" | "waiting" | "ok" | "refused" | "timed-out";
  readonly sinceMs: number;
  /** The log entry that the node created for this client's command. */
  readonly entry?: Entry;
}

/** The clients that sent the most recent commands. They exist only for display, and do not affect the nodes. */
export class SimClients {
  /** The clients, oldest first. */
  all: SimClient[] = [];
  /** The result of the last command. */
  reply: string | null = null;

  /** Shows a request in flight. The lesson's script submits the command to the node on arrival. */
  sending(node: string, command: string, now: number): void {
    this.#put({ node, command, state: "sending", sinceMs: now });
  }

  taken({ id, entries }: SimNode, command: string, now: number): void {
    this.#put({ node: id, command, state: "waiting", sinceMs: now, entry: entries.at(-1)! });
    this.reply = `Node ${id} accepted ${printable(command)}. The client is waiting for an OK.`;
  }

  /** Records a command that was not accepted. `node` is undefined if the command was meant for the current leader. */
  refused(node: SimNode | undefined, command: string, now: number): void {
    if (node === undefined) {
      this.reply = `${printable(command)} is waiting for a leader.`;
      return;
    }
    const why =
      node.raft === null ? "is down" : node.raft.role === "Leader" ? "is not ready" : "is not the leader";
    this.#put({ node: node.id, command, state: "refused", sinceMs: now });
    this.reply = `Node ${node.id} ${why}, so it did not accept ${printable(command)}.`;
  }

  /** Gives OK to each waiting client, if the client's node has committed the client's entry before the timeout. */
  answer(nodeOf: (id: string) => SimNode, now: number): void {
    this.all = this.all.map((client) => {
      const { node, state, entry, command, sinceMs } = client;
      const { raft, commitIndex, entries } = nodeOf(node);
      if (state !== "waiting" || entry === undefined) return client;
      const isLate = now - sinceMs >= CLIENT_TIMEOUT_MS;
      const isCommitted = commitIndex >= entry.index && entries[entry.index - 1]?.term === entry.term;
      if (!isLate && (raft === null || !isCommitted)) return client;
      if (client === this.all.at(-1))
        this.reply = isLate
          ? `The client timed out without an OK, so it does not know whether ${printable(command)} took effect.`
          : `OK: node ${node} committed ${printable(command)}.`;
      return { ...client, state: isLate ? "timed-out" : "ok", sinceMs: now };
    });
  }

  #put(client: SimClient): void {
    this.all = [...this.all.filter(({ node }) => node !== client.node), client].slice(-MAX_CLIENTS);
  }
}
