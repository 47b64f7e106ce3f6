import type { NodeId } from "../../shared/raft/types.ts";
import { getOrAdd } from "../../shared/util/get-or-add.ts";
import type { WireMessage } from "../cluster/wire-exchange.ts";
import type { OriginName } from "./effects.ts";
import type { Report } from "./violation.ts";

interface Sender {
  boot: number;
  /** The boot that sent each round, by term and round. */
  readonly rounds: Map<string, number>;
  /** The highest floor that each boot has sent. */
  readonly floors: Map<number, number>;
}

/**
 * The rounds and floors that a node sends. A wrong round makes a read stale only after a rare chain of faults, and a
 * command that a wrong floor drops looks like a timeout. So the numbers themselves are checked.
 */
export class SentNumberInvariants {
  readonly #report: Report;
  readonly #senders = new Map<NodeId, Sender>();

  constructor(report: Report) {
    this.#report = report;
  }

  /** Records a start with the boot number on the node's disk. Forgets what the node sent if its disk was wiped or rolled back. */
  started(id: NodeId, boot: number): void {
    if (boot < (this.#senders.get(id)?.boot ?? 0)) this.#senders.delete(id);
  }

  sends(id: NodeId, message: WireMessage, boot: number): void {
    const sender = getOrAdd(this.#senders, id, () => ({ boot, rounds: new Map(), floors: new Map() }));
    sender.boot = Math.max(sender.boot, boot);
    if (message.type === "AppendEntries") this.#checkRound(id, sender, message, boot);
    for (const { floor } of message.commands ?? [])
      sender.floors.set(boot, Math.max(floor, sender.floors.get(boot) ?? 0));
  }

  #checkRound(id: NodeId, { rounds }: Sender, { term, round }: WireMessage, boot: number): void {
    const first = getOrAdd(rounds, `${term} ${round}`, () => boot);
    if (first === boot) return;
    this.#report(
      "round-is-fresh",
      `${id} sends round ${round} of term ${term} in starts ${first} and ${boot}`,
    );
  }

  /** A node has answered its command with a result. */
  answered({ node, boot, sequence }: OriginName): void {
    const floor = this.#senders.get(node)?.floors.get(boot) ?? 0;
    if (sequence < floor)
      this.#report("floor-is-kept", `${node} sent the floor ${floor} while its command ${sequence} waited`);
  }
}
