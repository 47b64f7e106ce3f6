import type { RoleName } from "../../../../shared/raft/types.ts";
import type { LabEntry } from "../entry.ts";
import { isCommand, isNoOp } from "../entry.ts";
import { LabViolation } from "../rules.ts";
import { inTerm, seconds } from "../words.ts";
import type { RpcRequest } from "./rpc.ts";
import type { EndedRpc, PeerRpc } from "./traffic.ts";

/** A node's state, as inferred from its RPCs and responses since it started. */
export interface InferredRole {
  role: RoleName;
  term: number | null;
  /** When the node last sent an RPC or a response. */
  heardMs: number;
  firstVoteRequest: RpcRequest | null;
  /** The node's log has at least this many entries. */
  logLength: number | null;
}

interface InferredNode extends InferredRole {
  /** How many AppendEntries the node has sent in a term in which it was not seen as a candidate. */
  unexplainedAppends: number;
  /** The term of the last entry that the node has acknowledged, and the term of that RPC. */
  confirmed: { readonly entryTerm: number; readonly term: number } | null;
}

interface KnownCommand {
  term: number | null;
  /** The nodes that may have the entry. Any other node certainly lacks it. */
  readonly holders: Set<string>;
  hasCopy: boolean;
}

/**
 * How many AppendEntries a node may send in a term without counting as its leader. A deposed leader's thread may still send
 * one round of heartbeats with the new term.
 */
const STRAY_APPENDS = 2;

/**
 * Infers roles and logs from the RPCs, for programs whose /status does not show them. An inferred log has only the lab's own
 * writes.
 */
export class Inference {
  /** The first rule violation that is visible only in the RPCs. */
  violation: LabViolation | null = null;
  /** Whether a candidate had a non-empty log before the lab's first write. */
  hasOldLogs = false;
  readonly #nodes = new Map<string, InferredNode>();
  readonly #commands = new Map<string, KnownCommand>();
  /**
   * RPCs that were sent to a node already known to be in a later term. The node should reject them, so even a success
   * response does not count as replication.
   */
  readonly #outdated = new WeakSet<RpcRequest>();
  #hasAppends = false;
  #hasCarried = false;
  #hasUnreadable = false;
  /**
   * `leaderCommit` minus `prevLogIndex` while the log is empty. Subtracting this offset makes the two fields comparable,
   * because a program may count one from 0 and the other from 1.
   */
  #commitOffset: number | null = null;
  /**
   * The indexes that the tested program sends while its log is empty, such as 0 or -1. Subtracting them converts the
   * program's indexes to log lengths.
   */
  readonly #empty: { prevLogIndex?: number; lastLogIndex?: number } = {};

  started(id: string): void {
    this.#nodes.delete(id);
  }

  /** Records that a node has restarted without its log. */
  forgetLog(id: string): void {
    for (const { holders } of this.#commands.values()) holders.delete(id);
  }

  /** Registers a write that the lab is about to send. */
  expect(command: string): void {
    this.#commands.getOrInsertComputed(command, () => ({
      term: null,
      holders: new Set<string>(),
      hasCopy: false,
    }));
  }

  took(id: string, command: string): void {
    this.#commands.get(command)?.holders.add(id);
  }

  /** The different writes that the lab has sent. */
  get commands(): string[] {
    return [...this.#commands.keys()];
  }

  roleOf(id: string): Readonly<InferredRole> {
    return this.#node(id);
  }

  /** The length of a candidate's log. null: the request does not show it. */
  lengthIn({ lastLogIndex }: RpcRequest): number | null {
    const empty = this.#empty.lastLogIndex;
    return lastLogIndex === null || empty === undefined ? null : lastLogIndex - empty;
  }

  /**
   * Returns how many entries an AppendEntries assumes the follower has, or null if the field or the program's numbering is
   * unknown.
   */
  entriesBefore({ prevLogIndex }: RpcRequest): number | null {
    const empty = this.#empty.prevLogIndex;
    return prevLogIndex === null || empty === undefined ? null : prevLogIndex - empty;
  }

  /** Returns a node's inferred log, or null if the program may replicate writes in a format that the lab cannot parse. */
  logOf(id: string): LabEntry[] | null {
    if (!this.#hasCarried && (this.#hasUnreadable || !this.#hasAppends)) return null;
    return [...this.#commands]
      .filter(([, { holders }]) => holders.has(id))
      .map(([cmd, { term }]) => ({ term, cmd }));
  }

  began(rpc: PeerRpc): void {
    const { from, to, request } = rpc;
    if (request.term !== null && request.term < (this.#node(to).term ?? 0)) this.#outdated.add(request);
    const carried = this.#carriedBy(request);
    const hasCommands = !request.entries.every(isNoOp);
    this.#hasUnreadable ||= !request.isJson || (hasCommands && carried.length === 0);
    this.#hasCarried ||= carried.length > 0;
    for (const { known, entry } of carried) {
      known.holders.add(from);
      known.term ??= entry.term ?? request.term;
    }
    if (request.type === "vote") this.#askedForVote(rpc);
    if (request.type === "append") this.#sentAppend(rpc);
  }

  ended(rpc: EndedRpc): void {
    const { from, to, request, reply, endMs } = rpc;
    const carried = this.#carriedBy(request);
    const ownTerm = reply?.term ?? this.#node(to).term ?? 0;
    const isRefused =
      reply?.isYes === false || (reply?.isYes !== true && ownTerm > (request.term ?? ownTerm));
    if (!isRefused && carried.length > 0) {
      // The follower has not rejected the entries, so assume that it has stored them, and has dropped every entry that the
      // sender's log lacks.
      for (const { holders } of this.#commands.values()) if (!holders.has(from)) holders.delete(to);
      for (const { known } of carried) {
        known.holders.add(to);
        known.hasCopy ||= !this.#outdated.has(request);
      }
    }
    if (reply === null || (request.type !== "vote" && request.type !== "append")) return;
    const node = this.#node(to);
    const term = reply.term ?? (isRefused && request.type === "vote" ? null : request.term);
    node.heardMs = endMs;
    if (term === null || term < (node.term ?? 0)) return;
    if (
      term !== node.term ||
      (request.type === "append" && term === request.term && !isRefusedBy(node, rpc))
    ) {
      this.#enter(node, "Follower", term);
    }
    if (request.type === "append" && reply.isYes) this.#recordLength(node, request);
    const entryTerm = request.entries.at(-1)?.term ?? request.prevLogTerm;
    if (request.type === "append" && reply.isYes && entryTerm !== null) node.confirmed = { entryTerm, term };
  }

  #askedForVote({ from, request, atMs }: PeerRpc): void {
    const node = this.#node(from);
    const term = request.term!;
    node.heardMs = atMs;
    node.firstVoteRequest ??= request;
    const { lastLogIndex } = request;
    if (!this.#hasAppends && lastLogIndex !== null && lastLogIndex <= 0)
      this.#empty.lastLogIndex ??= lastLogIndex;
    this.hasOldLogs ||= this.#commands.size === 0 && !this.#hasAppends && (request.lastLogTerm ?? 0) > 0;
    if (node.term !== null && term <= node.term) return;
    this.#enter(node, "Candidate", term);
    const { confirmed } = node;
    // Ignore a `lastLogTerm` of 0, because programs that do not compare logs always send 0.
    const lastLogTerm = request.lastLogTerm ?? 0;
    if (confirmed === null || lastLogTerm <= 0 || lastLogTerm >= confirmed.entryTerm) return;
    const shown = `its RequestVote at ${seconds(atMs)} has lastLogTerm ${lastLogTerm}`;
    this.violation ??= keptConflict(from, confirmed.entryTerm, lastLogTerm, shown);
  }

  #sentAppend(rpc: PeerRpc): void {
    const { from, request, atMs } = rpc;
    const { prevLogIndex, prevLogTerm, leaderCommit } = request;
    const node = this.#node(from);
    const term = request.term!;
    node.heardMs = atMs;
    const isLogEmpty = prevLogIndex !== null && prevLogIndex <= 0 && (prevLogTerm ?? 0) <= 0;
    if (!this.#hasAppends && isLogEmpty && leaderCommit !== null)
      this.#commitOffset = leaderCommit - prevLogIndex;
    if (!this.#hasAppends && isLogEmpty) this.#empty.prevLogIndex = prevLogIndex;
    this.#hasAppends = true;
    this.#recordLength(node, request);
    this.#checkCommit(rpc);
    this.#checkReplaced(node, rpc);
    if (term < (node.term ?? 0)) return;
    const hasStood = node.term === term && node.role !== "Follower";
    if (hasStood || ++node.unexplainedAppends > STRAY_APPENDS) this.#enter(node, "Leader", term);
  }

  /** Updates a node's log length, but only from heartbeats: programs differ in what prevLogIndex means in an RPC with entries. */
  #recordLength(node: InferredNode, request: RpcRequest): void {
    if (request.entries.length === 0) node.logLength = this.entriesBefore(request) ?? node.logLength;
  }

  /** Checks that a node has dropped its old, unreplicated entries after acknowledging a newer leader's log. */
  #checkReplaced({ confirmed }: InferredNode, { from, request, atMs }: PeerRpc): void {
    if (confirmed === null || request.term! <= confirmed.term) return;
    const kept = this.#carriedBy(request).find(
      ({ known, entry }) => !known.hasCopy && entry.term !== null && entry.term < confirmed.entryTerm,
    );
    if (kept === undefined) return;
    const shown = `its AppendEntries at ${seconds(atMs)} carries ${kept.command}`;
    this.violation ??= keptConflict(from, confirmed.entryTerm, kept.entry.term!, shown);
  }

  #checkCommit({ from, request, atMs }: PeerRpc): void {
    const { prevLogIndex, leaderCommit, term } = request;
    if (this.#commitOffset === null || prevLogIndex === null || leaderCommit === null) return;
    const lastCommitted = leaderCommit - this.#commitOffset - prevLogIndex - 1;
    const alone = this.#carriedBy(request).find(({ known, at }) => !known.hasCopy && at <= lastCommitted);
    if (alone === undefined) return;
    this.violation ??= new LabViolation(
      "majority-commits",
      `commit without a majority: only ${from} had ${alone.command}, but its AppendEntries${inTerm(term)} at ${seconds(atMs)} marks it as committed (leaderCommit ${leaderCommit})`,
      { node: from },
    );
  }

  #enter(node: InferredNode, role: RoleName, term: number): void {
    if (node.role === role && node.term === term) return;
    Object.assign(node, { role, term, unexplainedAppends: 0 });
  }

  #carriedBy({ entries }: RpcRequest) {
    return entries.flatMap((entry, at) =>
      [...this.#commands]
        .filter(([command]) => isCommand(entry, command))
        .map(([command, known]) => ({ command, known, entry, at })),
    );
  }

  #node(id: string): InferredNode {
    return this.#nodes.getOrInsertComputed(id, () => ({
      role: "Follower",
      term: null,
      heardMs: -1,
      firstVoteRequest: null,
      logLength: null,
      unexplainedAppends: 0,
      confirmed: null,
    }));
  }
}

function keptConflict(id: string, confirmedTerm: number, keptTerm: number, shown: string): LabViolation {
  return new LabViolation(
    "logs-match",
    `${id} kept a conflicting entry: it acknowledged the leader's log up to an entry from term ${confirmedTerm}, but ${shown}`,
    {
      node: id,
      cause: {
        text: `${id} did not replace its entry from term ${keptTerm}, probably a write that it accepted while isolated. This only became visible in a later election.`,
        hint: "In the AppendEntries handler, compare terms, not just lengths, both at prevLogIndex and for each new entry. Remove an entry with a different term, and all entries after it.",
      },
    },
  );
}

/**
 * Whether the RPC's receiver is a leader and has not accepted the RPC. Such a node is still inferred to be leader after a
 * rival's AppendEntries of the same term. Any other receiver counts as a follower, because its rejection may only mean a log
 * mismatch.
 */
function isRefusedBy({ role }: InferredNode, { reply }: EndedRpc): boolean {
  return role === "Leader" && reply?.isYes !== true;
}
