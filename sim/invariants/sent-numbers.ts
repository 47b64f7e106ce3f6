import type { NodeId } from "../../shared/raft/types.ts";
import type { WireMessage } from "../cluster/wire-exchange.ts";
import type { OriginName } from "./effects.ts";
import type { Report } from "./violation.ts";

interface Sender {
  boot: number;
  /** For each term and heartbeat round, the restart counter that the node had when it first sent the round. */
  readonly rounds: Map<string, number>;
  /**
   * For each restart counter, the highest deduplication floor that the node has sent. Commands with a sequence number below
   * the floor count as finished.
   */
  readonly floors: Map<number, number>;
}

/**
 * Checks two numbers in a node's messages: the heartbeat round, which confirms reads, and the deduplication floor, below
 * which commands count as finished. The clients' history would seldom reveal errors in them. A reused round causes a stale
 * read only after a rare chain of faults, and a floor that is too high drops a command, which looks like an ordinary
 * timeout.
 */
export class SentNumberInvariants {
  readonly #report: Report;
  readonly #senders = new Map<NodeId, Sender>();

  constructor(report: Report) {
    this.#report = report;
  }

  /**
   * Records a node's start with the restart counter on its disk. If the counter went back, the disk was wiped or rolled
   * back, so the node's earlier messages are forgotten.
   */
  started(id: NodeId, boot: number): void {
    if (boot < (this.#senders.get(id)?.boot ?? 0)) this.#senders.delete(id);
  }

  sends(id: NodeId, message: WireMessage, boot: number): void {
    const sender = this.#senders.getOrInsertComputed(id, () => ({
      boot,
      rounds: new Map(),
      floors: new Map(),
    }));
    sender.boot = Math.max(sender.boot, boot);
    if (message.type === "AppendEntries") this.#checkRound(id, sender, message, boot);
    for (const { floor } of message.commands ?? [])
      sender.floors.set(boot, Math.max(floor, sender.floors.get(boot) ?? 0));
  }

  #checkRound(id: NodeId, { rounds }: Sender, { term, round }: WireMessage, boot: number): void {
    const first = rounds.getOrInsertComputed(`${term} ${round}`, () => boot);
    if (first === boot) return;
    this.#report(
      "round-is-fresh",
      `${id} sends round ${round} of term ${term} in starts ${first} and ${boot}`,
    );
  }

  /**
   * Called when a node returns a command's result. The command was pending until now, so the node must not have declared it
   * finished earlier, by sending a deduplication floor above its sequence number.
   */
  answered({ node, boot, sequence }: OriginName): void {
    const floor = this.#senders.get(node)?.floors.get(boot) ?? 0;
    if (sequence < floor)
      this.#report("floor-is-kept", `${node} sent the floor ${floor} while its command ${sequence} waited`);
  }
}
