import type { NodeId, Term } from "../raft/types.ts";
import type { RaftReader } from "./core.ts";
import type { Services } from "./services.ts";

/** Notices changes of the leader and the term, and tells the services. */
export class KnownLeader {
  /** The last known leader and its term, for responses to clients. */
  served: { readonly term: Term; readonly leader: NodeId } = { term: 0, leader: "" };
  readonly #raft: RaftReader;
  readonly #services: Services;
  #noticed: { readonly term: Term; readonly leader: NodeId | null; readonly leads: boolean } | null = null;

  constructor(raft: RaftReader, services: Services) {
    this.#raft = raft;
    this.#services = services;
  }

  /** Emits `leader` at the first call and after each change. Call it after stepping the core, and before routing commands. */
  notice(now: number): void {
    const { role, term, leader } = this.#raft;
    const leads = role === "Leader";
    const known = this.#noticed;
    if (known !== null && known.term === term && known.leader === leader && known.leads === leads) return;
    this.#noticed = { term, leader, leads };
    if (leader !== null) this.served = { term, leader };
    this.#services.emit("leader", { isSameTerm: known?.term === term }, now);
  }
}
