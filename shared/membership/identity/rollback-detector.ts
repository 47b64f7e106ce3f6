import { RaftLiteError } from "../../errors.ts";
import type { Histories, Introduction, RequestHead } from "../../peers/wire/exchange.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Lifecycle } from "../../replica/hibernation.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Turns } from "../../replica/turns.ts";
import type { IncarnationHistory } from "../../storage/incarnation-history.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { KnownStore, PeerRecords } from "../../storage/peer-records.ts";
import { DELETED_DATA } from "../../storage/peer-records.ts";
import type { NodeOptions } from "../node-options.ts";
import { divergenceProblem, outText } from "./out-text.ts";
import { REMOVED } from "./peer-refusals.ts";

/**
 * Detects a data directory that was rolled back, or whose copies run in two processes at once. Such a directory has lost
 * votes and acknowledgements, so it could elect a leader that lacks acknowledged entries.
 *
 * For each peer's directory a node remembers the newest incarnation (one start of a node) that responded at the peer's
 * address, and a committed entry that the directory held. Every RPC carries these records. A directory that lacks the
 * incarnation or the entry is an older copy, and its node is quarantined: it no longer takes part in Raft.
 *
 * Every incarnation contacts all members, and each contacts it in return, so followers know each other's incarnations too.
 * They learn each other's log positions from the leader. That matters because any majority may be the one that restarts
 * after a power failure.
 *
 * An RPC from an unknown incarnation is held while this node checks the peer's known address (../gate.ts). If another
 * incarnation responds there and does not know the sender's, the sender is a clone: it runs from a second copy.
 *
 * Members of a hibernating cluster keep their incarnation ids, so only the entries reveal an older copy there.
 */

interface RollbackParts {
  readonly clock: Clock;
  readonly id: NodeId;
  readonly incarnations: IncarnationHistory;
  readonly lifecycle: Lifecycle;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly peerRecords: PeerRecords;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly turns: Turns;
}

/**
 * The log positions in this node's RPC header are updated at most this often. Nodes cache the header, so each update costs a
 * new encoding here and a new decoding at every peer.
 */
const ANNOUNCE_EVERY_MS = 1000;
/** How many clone incarnations are remembered per data directory. A clone has a new incarnation after each restart. */
const MAX_CLONES = 32;

/** What `checkHistory` needs to know about a peer and this node. */
export interface PeerHistory {
  /** Why this node is quarantined, in one line, or null if it is not. */
  readonly ownProblem: string | null;
  /** The incarnations of the peer's store that are known to be clones. */
  readonly cloneRuns: readonly string[] | undefined;
  /**
   * Whether this node belongs to a Durable Object group. A group's members cannot be replaced, so the error text gives
   * different repair advice.
   */
  readonly isInGroup: boolean;
}

/** What `checkIncarnation` needs to know about an RPC. */
export interface IncarnationFacts {
  /** The RPC asks this node to confirm an incarnation that did not start from this data directory. */
  readonly asksForClone: boolean;
  /** See `isKnownIncarnation`. */
  readonly isKnown: boolean;
}

export class RollbackDetector {
  readonly #parts: RollbackParts;
  readonly #records: PeerRecords;
  #announced: Histories = {};
  #announcedAt = Number.NEGATIVE_INFINITY;
  /** The incarnations that run from a second copy of a data directory, by store id. */
  readonly #clones = new Map<string, readonly string[]>();
  /**
   * Entries that a follower acknowledged and later turned out to lack, by the follower's store id. Each waits here until it
   * is committed, because only then is it certain that the follower has lost data.
   */
  readonly #losses = new Map<string, { readonly index: LogIndex; readonly term: Term }>();
  /** Each peer's previous incarnation, by store id. */
  readonly #earlierRuns = new Map<string, string>();
  /** The peers' records that have already been compared with this data directory and showed no rollback. */
  readonly #confirmed = new WeakSet<readonly KnownStore[]>();
  #isUnproven = false;
  /** What changed since the last save. */
  readonly #unsaved = { urgent: false, contacts: false, position: false };

  constructor(parts: RollbackParts) {
    this.#parts = parts;
    this.#records = parts.peerRecords;
    if (this.#records.isRemoved) throw removedError(parts.id);
  }

  /** Why this node is quarantined, in one line, or null if it is not. */
  get problem(): string | null {
    const { problem } = this.#records;
    return problem === null ? null : outText(this.#parts.id, problem, this.#isInGroup);
  }

  /** Whether the node `id` is quarantined. For a peer, this is the last state that this node heard of. */
  isQuarantined(id: NodeId): boolean {
    return id === this.#parts.id ? this.#records.problem !== null : this.#records.out.has(id);
  }

  get isAnyPeerQuarantined(): boolean {
    return (
      this.#parts.raft.configuration?.slots.some(({ id }) => id !== null && this.#records.out.has(id)) ===
      true
    );
  }

  /**
   * Records whether a peer is quarantined. The record is persisted, so that a health check after a restart can report it
   * without waking the peer.
   */
  recordQuarantine(peer: NodeId, isQuarantined: boolean): void {
    const { out } = this.#records;
    if (out.has(peer) === isQuarantined) return;
    if (isQuarantined) out.add(peer);
    else out.delete(peer);
    this.#saveNow();
  }

  get #isInGroup(): boolean {
    return this.#parts.options.start?.type === "group";
  }

  /**
   * Whether this Durable Object seems to have lost data, but must not tell its peers yet. An old instance that the platform
   * has replaced also lacks entries (those of its successor), although the storage is intact. A replaced instance cannot
   * write, so a successful write proves that the loss is real.
   */
  get isUnproven(): boolean {
    return this.#isUnproven;
  }

  /**
   * Returns the log position and peer records that this node sends to its peers. The same instance is returned until they
   * change.
   */
  announcement(): Histories {
    const { clock, raft } = this.#parts;
    if (clock.now() < this.#announcedAt + ANNOUNCE_EVERY_MS) return this.#announced;
    this.#announcedAt = clock.now();
    const { stores } = this.#records;
    const problem = this.#isUnproven ? null : this.#records.problem;
    const { commitIndex, durableIndex } = raft.view();
    const index = Math.min(commitIndex, durableIndex);
    this.#announceLosses(index);
    const known = [...stores.values()];
    const before = this.#announced;
    const isSame =
      index === (before.held?.index ?? 0) &&
      problem === (before.problem ?? null) &&
      known.every((one, i) => one === before.known?.[i]);
    if (isSame) return before;
    const term = this.#termAt(index);
    this.#announced = {
      ...(index > 0 && term !== undefined && { held: { index, term } }),
      known,
      ...(problem !== null && { problem }),
    };
    return this.#announced;
  }

  /**
   * Announces that a follower has lost an acknowledged entry, once that entry is committed. An uncommitted entry may still
   * be replaced, in which case the follower has lost nothing.
   */
  #announceLosses(committed: LogIndex): void {
    const { stores } = this.#records;
    for (const [storeId, lost] of this.#losses) {
      if (lost.index > committed) continue;
      this.#losses.delete(storeId);
      const known = stores.get(storeId);
      if (known === undefined || this.#termAt(lost.index) !== lost.term) continue;
      stores.set(storeId, { ...known, ...lost });
      this.#saveNow();
    }
  }

  /** Compares the peer's records with this data directory, and records whether either node is quarantined. */
  compare(peer: Introduction): PeerHistory {
    this.#detectOwnRollback(peer);
    const ownProblem = this.problem;
    if (ownProblem === null) {
      if (this.#records.stores.has(peer.storeId)) this.recordQuarantine(peer.id, peer.problem !== undefined);
      if (peer.problem !== undefined) this.#forgetRun(peer);
    }
    return { ownProblem, cloneRuns: this.#clones.get(peer.storeId), isInGroup: this.#isInGroup };
  }

  /**
   * Collects the input of `checkIncarnation`. With `isTrusted`, the sender's incarnation needs no confirmation, and is
   * recorded unless the RPC shows a problem.
   */
  examine(rpc: RequestHead, isTrusted: boolean): IncarnationFacts {
    const asksForClone = rpc.asksFor !== undefined && !this.#isOwnIncarnation(rpc.asksFor);
    if (isTrusted && !asksForClone) this.trustIncarnation(rpc);
    return { asksForClone, isKnown: this.isKnownIncarnation(rpc) };
  }

  /**
   * Forgets a peer's newest incarnation (one start of the node), because it ran from an old copy of the data directory. The
   * operator may put the up-to-date directory back. That directory has no record of this incarnation, and would be mistaken
   * for an old copy too.
   */
  #forgetRun({ storeId, run }: Introduction): void {
    const { stores } = this.#records;
    const known = stores.get(storeId);
    const earlier = this.#earlierRuns.get(storeId);
    if (known === undefined || known.run !== run || earlier === undefined) return;
    stores.set(storeId, { ...known, run: earlier });
    this.#announceNow();
  }

  /** Checks that this data directory contains the incarnation and the entry that the peer has recorded for it. */
  #detectOwnRollback({ id, known, clusterId }: Introduction): void {
    if (known === undefined || this.#confirmed.has(known)) return;
    const { storeId } = this.#parts.log;
    const seen = known.find((one) => one.storeId === storeId);
    let problem: string | null = null;
    if (seen !== undefined && !this.#isOwnIncarnation(seen.run))
      problem = `is an older copy, or runs twice: node ${id} has seen a later start of it`;
    else if (seen !== undefined && seen.index > 0 && this.#termAt(seen.index) !== seen.term)
      problem = `is an older copy, or has lost data: node ${id} has seen entry ${seen.index} of term ${seen.term} in it`;
    if (problem === null) {
      this.#confirmed.add(known);
      if (clusterId === this.#parts.log.clusterId)
        for (const one of known) this.#recordPosition(one.storeId, one.run, one);
    } else this.#recordProblem(problem);
  }

  #recordProblem(problem: string): void {
    if (this.#records.problem !== null) return;
    this.#records.problem = problem;
    const { lifecycle, reporter, id } = this.#parts;
    if (!lifecycle.losesMemory) {
      this.#announceNow();
      return;
    }
    this.#isUnproven = true;
    this.#saveAndThen(() => {
      this.#isUnproven = false;
      this.#announcedAt = Number.NEGATIVE_INFINITY;
      const message = outText(id, problem, this.#isInGroup);
      reporter.report({ type: "refused", peer: null, address: null, code: "older-copy", message });
    });
  }

  /** Quarantines this leader, because `peer` holds an entry of the leader's term that the leader's storage lacks. */
  recordLostEntry(peer: NodeId, index: LogIndex): void {
    this.#recordProblem(`is an older copy, or has lost data: node ${peer} holds its entry ${index}`);
  }

  /** Quarantines this node, because its entry at `index` differs from the entry that `leader` has committed. */
  recordDivergence(leader: NodeId, index: LogIndex): void {
    this.#recordProblem(divergenceProblem(leader, index));
  }

  /** Quarantines this node, because a restart would forget what it acknowledges from now on. */
  recordDeletion(): void {
    if (this.#records.problem !== null) return;
    this.#recordProblem(DELETED_DATA);
    this.#parts.reporter.report({ type: "notice", message: `Warning: ${this.problem}` });
  }

  /** Persists that this node was removed from the cluster, as a peer has reported, and then stops the node. */
  recordRemoval(): void {
    if (this.#records.isRemoved) return;
    this.#records.isRemoved = true;
    this.#saveAndThen(() => this.#parts.turns.fail(removedError(this.#parts.id)));
  }

  #saveAndThen(whenDurable: () => void): void {
    const { storage } = this.#parts.options;
    const end = (error: unknown) => this.#parts.turns.fail(error);
    try {
      storage.transactionSync(() => this.#records.save());
      storage.sync().then(whenDurable, end);
    } catch (error) {
      end(error);
    }
  }

  /** Whether `run` is the current or an earlier incarnation of this data directory. */
  #isOwnIncarnation(run: string): boolean {
    try {
      return this.#parts.incarnations.has(run);
    } catch (error) {
      // Fail the node, and return true so that a read error is not reported as a copied data directory.
      this.#parts.turns.fail(error);
      return true;
    }
  }

  /**
   * Whether this incarnation was the last to respond at the peer's address. True for a hand-written message, which
   * has no incarnation id.
   */
  isKnownIncarnation({ storeId, run }: Introduction): boolean {
    return run === undefined || this.#records.stores.get(storeId)?.run === run;
  }

  /** Records the log position that a peer's remembered incarnation reports in a request or a response. */
  recordHeld({ storeId, run, held }: Introduction): void {
    if (held !== undefined) this.#recordPosition(storeId, run, held);
  }

  #recordPosition(
    storeId: string,
    run: string | undefined,
    { index, term }: Pick<KnownStore, "index" | "term">,
  ): void {
    const known = this.#records.stores.get(storeId);
    if (known === undefined || known.run !== run || index <= known.index) return;
    this.#records.stores.set(storeId, { ...known, index, term });
    this.#unsaved.position = true;
  }

  /**
   * Records which incarnation (one start of a node) responded at a peer's address. `announced` holds this node's records
   * from when it sent the request. If the peer's recorded incarnation has changed since then, it is kept, because this
   * response may be a late one from an earlier incarnation.
   */
  recordAnswer(peer: Introduction, announced: Histories): void {
    const { storeId, run } = peer;
    const { stores } = this.#records;
    const known = stores.get(storeId);
    const isNew = run !== undefined && run !== known?.run;
    if (isNew && runIn(announced, storeId) === known?.run) {
      // Quarantines are stored by node id. A new data directory must not inherit that of an earlier member with its id.
      if (known === undefined) this.recordQuarantine(peer.id, false);
      else this.#earlierRuns.set(storeId, known.run);
      stores.set(storeId, { storeId, run, index: known?.index ?? 0, term: known?.term ?? 0 });
      this.#announceNow();
    }
    this.recordHeld(peer);
  }

  /** Records the incarnation that a peer states, without confirmation (`Lifecycle.keepsIncarnation`). */
  trustIncarnation(peer: Introduction): void {
    this.recordAnswer(peer, { known: [...this.#records.stores.values()] });
  }

  /** Marks `run` as a clone: it sent an RPC in a peer's name, but the node at that peer's address does not know it. */
  recordClone(storeId: string, run: string): void {
    const runs = this.#clones.get(storeId) ?? [];
    if (!runs.includes(run)) this.#clones.set(storeId, [...runs, run].slice(-MAX_CLONES));
  }

  /**
   * Stops treating an incarnation as a clone once it responds at the member's usual (listed or stored) address. The instance
   * that reported it as a clone from that address must be gone. This happens when the platform replaces a Durable Object,
   * and both instances run for a moment.
   */
  recordAtUsualAddress({ storeId, run }: Introduction): void {
    const others = this.#clones.get(storeId)?.filter((one) => one !== run);
    if (others !== undefined) this.#clones.set(storeId, others);
  }

  /**
   * Records that a follower lacks an entry that it had acknowledged. This node's RPCs will name that entry, so the follower
   * will find it missing from its log and quarantine itself.
   */
  recordLoss(storeId: string | null, index: LogIndex): void {
    const term = this.#termAt(index);
    if (storeId === null || term === undefined) return;
    this.#losses.set(storeId, { index, term });
    this.#announcedAt = Number.NEGATIVE_INFINITY;
  }

  /** Returns the term of the entry at `index`, or undefined if the log has no such entry. */
  #termAt(index: LogIndex): Term | undefined {
    const { log } = this.#parts;
    return index <= log.lastIndex ? log.termAt(index) : undefined;
  }

  #announceNow(): void {
    this.#announcedAt = Number.NEGATIVE_INFINITY;
    this.#saveNow();
  }

  /** See `ContactStore.save`. The contacts share a row with the other peer records. */
  saveContacts(isUrgent: boolean): void {
    this.#unsaved.contacts = true;
    if (isUrgent) this.#saveNow();
  }

  #saveNow(): void {
    this.#unsaved.urgent = true;
    this.#parts.turns.schedule();
  }

  /**
   * Whether the peer records must be written now, instead of with a later write. That is so after a peer has restarted or
   * lost data, because in an idle cluster no later write may come.
   */
  get needsWrite(): boolean {
    return this.#unsaved.urgent;
  }

  /**
   * Saves changed peer records in the caller's transaction. The peers' log positions change constantly, and are not worth an
   * extra row in every write. So if nothing else has changed, the records are saved only if `all` is set.
   */
  save(all: boolean): void {
    const { urgent, contacts, position } = this.#unsaved;
    if (!urgent && !contacts && !(all && position)) return;
    Object.assign(this.#unsaved, { urgent: false, contacts: false, position: false });
    this.#records.save();
  }
}

function runIn({ known }: Histories, storeId: string): string | undefined {
  return known?.find((one) => one.storeId === storeId)?.run;
}

function removedError(id: NodeId): RaftLiteError {
  const message =
    `node ${id} was removed from its cluster, and its data must not be used again. A new node comes with an empty data ` +
    `directory and --join, under a new id or with --replace ${id}`;
  return new RaftLiteError(REMOVED, message);
}
