import type { RaftLiteError } from "../../errors.ts";
import { generationOf, hasNode } from "../../raft/configuration.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { Origin, Payload } from "../../storage/entry.ts";
import type { NodeContext } from "../node-context.ts";
import type { Peers } from "../peers/peers.ts";
import type { Forward, ForwardResult } from "../wire/messages.ts";
import type { BlockingQueries } from "./blocking-queries.ts";
import { outcomeOf } from "./open-calls.ts";
import type { PendingProposals } from "./pending-proposals.ts";
import { ProposalBatcher } from "./proposal-batcher.ts";
import type { ReadIndexQueue } from "./read-index-queue.ts";
import { deposedError, overloadedError, STORAGE_FULL } from "./refusals.ts";
import { UnappliedCommands } from "./unapplied-commands.ts";

const BOOTS_PER_GENERATION = 2 ** 32;

interface WaitingClients {
  readonly commands: PendingProposals;
  readonly reads: ReadIndexQueue;
  readonly waits: BlockingQueries;
}

type Proposed =
  | { readonly outcome: "appended"; readonly index: LogIndex; readonly term: number }
  | { readonly outcome: "applied" }
  | { readonly outcome: "refused"; readonly reason: string };

/**
 * Brings commands and reads to the leader: into this node's own log, or to the node that leads. A leader appends a
 * command once, by whichever way and however often it comes.
 */
export class CommandRouter {
  readonly #context: NodeContext;
  readonly #peers: Peers;
  readonly #clients: WaitingClients;
  readonly #gathering: ProposalBatcher;
  #routedAt = 0;
  #noticed: { readonly term: Term; readonly leader: NodeId | null; readonly leads: boolean } | null = null;
  #served: { readonly term: Term; readonly leader: NodeId } = { term: 0, leader: "" };
  /** At a leader: commands in the log that are not applied yet. One of them that comes again is not appended again. */
  #unapplied: UnappliedCommands | null = null;
  /** The newest forward taken in from each node, so that a late copy is not taken in again. */
  readonly #forwards = new Map<NodeId, { readonly boot: number; readonly call: number }>();

  constructor(context: NodeContext, peers: Peers, clients: WaitingClients) {
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
    this.#gathering = new ProposalBatcher(context, clients.commands);
  }

  /** When the commands that the last turn held back are to be sent. That time may have passed during the turn. */
  get deadline(): number {
    const { holdUntil, hasUnsent } = this.#clients.commands;
    const until = Math.max(holdUntil, this.#gathering.until);
    return hasUnsent && until > this.#routedAt ? until : Number.POSITIVE_INFINITY;
  }

  /** The newest leader that was known here: clients' answers name it. */
  get served(): { readonly term: Term; readonly leader: NodeId } {
    return this.#served;
  }

  /** To be called before anything is routed: a new leader, or a new term, changes where things go. */
  noticeLeader(): void {
    const { raft, tail, applier } = this.#context;
    const { commands, reads, waits } = this.#clients;
    const { role, term, leader } = raft;
    const leads = role === "Leader";
    const known = this.#noticed;
    if (known !== null && known.term === term && known.leader === leader && known.leads === leads) return;
    this.#noticed = { term, leader, leads };
    if (leader !== null) this.#served = { term, leader };
    commands.recordLeaderChange();
    reads.recordLeaderChange();
    waits.endAll("leader-change");
    this.#unapplied = null;
    if (role !== "Leader") return;
    this.#unapplied = new UnappliedCommands();
    // Commands that took effect in an earlier run are left out: a copy of them is dropped when it is applied.
    for (const entry of tail.range(Math.max(applier.passed, applier.told) + 1, tail.lastIndex)) {
      if (entry.data.origin) this.#unapplied.add(entry.data.origin, entry.index);
    }
  }

  /** Sends the commands and reads of this node's clients to the leader. */
  route(now: number): void {
    const { raft } = this.#context;
    const { commands, reads } = this.#clients;
    const { exchanges, directory } = this.#peers;
    const { role, leader } = raft;
    this.#routedAt = now;
    if (reads.isDue(now) && leader !== null) raft.step({ type: "read", readId: reads.start(now) }, now);
    if (!commands.hasUnsent || now < commands.holdUntil) return;
    commands.boot ??= this.#originBoot();
    if (role === "Leader") {
      if (commands.boot !== null && !this.#gathering.holds(now)) this.#proposeOwn(now);
      return;
    }
    commands.rejectStaying((outcome): RaftLiteError => {
      const address = leader && directory.addressOf(leader);
      return deposedError(outcome, leader, address, () => this.#peers.whyNoLeader());
    });
    // One call at a time: what comes meanwhile goes with the next.
    if (leader === null || commands.boot === null || !exchanges.isIdle(leader)) return;
    // The last batch may have been too large for a proxy, and a leader of an earlier release takes no parts.
    const share = this.#peers.reach.problemAt(directory.addressOf(leader) ?? "") === null ? 1 : 1 / 4;
    const batch = commands.takeUnsent(share * raft.settings.maxMessageBytes);
    if (batch.length > 0)
      exchanges.post(commands.forward(batch, leader, directory.runs.get(leader), now), false);
  }

  /**
   * Applied commands are recorded by id and boot (sessions.ts). So the boots of a member are counted above those of all earlier
   * members with its id. null: no committed configuration has this node yet, and its generation may still change.
   */
  #originBoot(): number | null {
    const { raft, log } = this.#context;
    const configuration = raft.committedConfiguration;
    if (configuration === undefined || !hasNode(configuration, log)) return null;
    return generationOf(configuration, log.id) * BOOTS_PER_GENERATION + log.boot;
  }

  #proposeOwn(now: number): void {
    const { commands } = this.#clients;
    let appended = 0;
    let last = 0;
    for (const pending of commands.takeUnsent(Number.POSITIVE_INFINITY)) {
      const result = this.#propose(commands.origin(pending), pending, now);
      // Its client has its answer already.
      if (result.outcome === "applied") continue;
      if (result.outcome === "appended") {
        commands.recordProposed(pending, result.index, result.term);
        appended++;
        last = Math.max(last, result.index);
      } else if (result.reason === "overloaded" && outcomeOf(pending) === "none") {
        commands.reject(pending, overloadedError(commands.count));
      } else {
        commands.recordRefused(pending, result.reason, now);
      }
    }
    this.#gathering.recordGroup(appended, last, now);
  }

  /** Another node's commands. Each is answered with what became of it, as far as this start of the node can know. */
  takeForward({ from, to, boot, call, toRun, commands }: Forward, now: number): void {
    const { run } = this.#context.runs;
    if (toRun !== undefined && toRun !== run) return;
    const newest = this.#forwards.get(from);
    if (newest && (newest.boot > boot || (newest.boot === boot && newest.call >= call))) return;
    this.#forwards.set(from, { boot, call });
    this.noticeLeader();
    // These commands take the next call to each follower. Commands that were held back would have to wait for one more.
    this.#gathering.end();
    const results = commands.map(({ sequence, floor, schema, bytes }): ForwardResult => {
      return { sequence, ...this.#propose({ node: from, boot, sequence, floor }, { schema, bytes }, now) };
    });
    // The first release takes "refused" for certain, whichever run says it. So it is told nothing then, and asks again.
    const told = toRun === undefined ? results.filter(({ outcome }) => outcome !== "refused") : results;
    const own = toRun === undefined ? {} : { run };
    const response = {
      type: "ForwardResponse",
      from: to,
      to: from,
      boot,
      call,
      ...own,
      results: told,
    } as const;
    this.#peers.exchanges.post(response, false);
  }

  /** Appends a command unless it is in the log already. */
  #propose(origin: Origin, { schema, bytes }: Pick<Payload, "schema" | "bytes">, now: number): Proposed {
    const { raft, applier, tail, wallTime } = this.#context;
    if (this.#unapplied === null) return { outcome: "refused", reason: "not-leader" };
    if (applier.sessions.has(origin)) return { outcome: "applied" };
    const known = this.#unapplied.indexOf(origin);
    if (known !== undefined) return { outcome: "appended", index: known, term: raft.term };
    if (!this.#findRoom(schema, bytes)) return { outcome: "refused", reason: STORAGE_FULL };
    const data: Payload = { time: tail.nextTime(wallTime), origin, schema, bytes };
    const awaitedBy = origin.node === raft.settings.id ? {} : { awaitedBy: origin.node };
    const proposals = [{ size: bytes.length, data }];
    const result = raft.step({ type: "propose", proposals, ...awaitedBy }, now);
    if (!result.accepted) return { outcome: "refused", reason: result.reason };
    this.#unapplied.add(origin, result.first);
    return { outcome: "appended", index: result.first, term: result.term };
  }

  /** Whether the disks have room for a new entry, which is taken then. */
  #findRoom(schema: number, bytes: Uint8Array): boolean {
    const { room, options } = this.#context;
    const isPlenty = room.fits(bytes.length, false) && this.#peers.majorityHasRoom();
    if (!isPlenty && !(room.fits(bytes.length, true) && options.stateMachine.deletes?.(schema, bytes)))
      return false;
    room.take(bytes.length);
    return true;
  }

  /** Commands up to the applied index are no longer watched: `sessions` knows them now. */
  noticeApplied(now: number): void {
    const { applier } = this.#context;
    this.#unapplied?.release(applier.passed);
    this.#clients.commands.recordApplied(applier.applied, applier.appliedTerm);
    this.#gathering.noticeApplied(now);
  }
}
