import { CLUSTER_VERSION_WITH_EXPIRY } from "../raft/cluster-version.ts";
import type { LogIndex, NodeId } from "../raft/types.ts";
import type { KeyRange } from "../replica/requests.ts";
import type { StoreKind } from "../replica/state-machine/kind.ts";
import type { Appended, PolicyContext, PolicyPeers } from "../replica/writes/admission-policy.ts";
import { MAX_KEYS_PER_PREFIX } from "../replica/writes/apply-backlog.ts";
import { CustomPolicy } from "../replica/writes/custom-policy.ts";
import { unappliedEntries } from "../replica/writes/unapplied-entries.ts";
import type { CommandBytes, Payload } from "../storage/entry.ts";
import { ExpiredDeletions } from "./expiry/expired-deletions.ts";
import type { UnappliedCommand } from "./locks/admission.ts";

/** While the log's time is further ahead of the leader's wall clock than this, TTLs count from that clock. */
const MAX_LEAD_MS = 1000;

/**
 * Adds the rules of the key-value store: a command counts by the keys that it changes, must pass the store's `Admission`, and
 * must not see an expired key.
 */
export class StorePolicy extends CustomPolicy {
  readonly #store: StoreKind;
  readonly #expired: ExpiredDeletions;

  constructor(context: PolicyContext, peers: PolicyPeers, store: StoreKind) {
    super(context, peers);
    this.#store = store;
    this.#expired = new ExpiredDeletions(context, store.expiries);
  }

  override recordLeaderChange(): void {
    super.recordLeaderChange();
    const { raft, reporter } = this.context;
    const message = raft.role === "Leader" ? this.#store.admission.notice : null;
    if (message) reporter.report({ type: "notice", message });
  }

  override recordUnapplied(command: Payload, index: LogIndex): void {
    this.backlog?.add(index, this.#store.changesIn(command, MAX_KEYS_PER_PREFIX), command.bytes.length);
  }

  override resultOf(reason: string, command: CommandBytes): unknown {
    return this.#store.admission.resultOf(reason, command);
  }

  protected override admit(
    command: Payload,
    clusterVersion: number,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended {
    if (command.origin !== null && this.#store.admission.mayNeedCheck(command.schema, command.bytes)) {
      const reason = this.#check(command, clusterVersion, now);
      if (reason !== null) return { outcome: "refused", reason };
    }
    const isLogAhead = command.time - this.context.lastWallTime > MAX_LEAD_MS;
    return this.log(isLogAhead ? this.#byWallClock(command) : command, awaitedBy, now);
  }

  /** Returns why a client's command is refused. Otherwise appends the deletions of the expired keys that it would see. */
  #check(command: Payload, clusterVersion: number, now: number): string | null {
    const { admission, expiries } = this.#store;
    const unapplied = () => this.#unapplied();
    const reason = admission.refusalOf(command, unapplied);
    if (reason !== null || clusterVersion < CLUSTER_VERSION_WITH_EXPIRY) return reason;
    const index = this.deleteExpired(() => expiries.observedBy(command, unapplied), now);
    return typeof index === "string" ? index : null;
  }

  *#unapplied(): Generator<UnappliedCommand, void> {
    const { commitIndex, leadsFrom } = this.context.raft;
    // A new leader does not know yet which of the entries in its log an earlier leader has committed.
    const mayBeCommitted = Math.max(commitIndex, leadsFrom - 1);
    for (const { index, data } of unappliedEntries(this.context))
      yield { schema: data.schema, bytes: data.bytes, isCommitted: index <= mayBeCommitted };
  }

  /** See `ExpiredDeletions.ensure`. Call it only at the leader. */
  deleteExpired(rangesOf: () => readonly KeyRange[], now: number): LogIndex | string {
    const { tail, entryTime } = this.context;
    return this.#expired.ensure(rangesOf, ({ schema, bytes }) => {
      const deletion = { time: tail.nextTime(entryTime), origin: null, schema, bytes };
      const result = this.append(deletion, undefined, now);
      return result.outcome === "appended" ? result.index : result.reason;
    });
  }

  /**
   * Replaces the command's TTLs with expiry times. Replicas count a TTL from the entry's time, but keys are deleted by the wall
   * clock, so they would outlive their TTL by the log's lead. Only the leader can correct that: replicas of all releases
   * must apply an entry alike. Duplicates are recognised by their origin, so the changed bytes do not affect retries.
   */
  #byWallClock(command: Payload): Payload {
    const bytes = this.#store.expiries.withExpiryTimes(
      command.schema,
      command.bytes,
      this.context.lastWallTime,
    );
    return { ...command, bytes };
  }
}
