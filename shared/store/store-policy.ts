import { CLUSTER_VERSION_WITH_EXPIRY } from "../raft/cluster-version.ts";
import type { NodeId } from "../raft/types.ts";
import type { Metric } from "../replica/observe/metrics.ts";
import { gauge } from "../replica/observe/metrics.ts";
import type { Policy, PreparedRead } from "../replica/policy.ts";
import type { PolicyParts } from "../replica/policy-parts.ts";
import type { ReadOptions } from "../replica/requests.ts";
import type { Appended } from "../replica/writes/appender.ts";
import { unappliedEntries } from "../replica/writes/unapplied-entries.ts";
import type { CommandBytes, Payload } from "../storage/entry.ts";
import { Expiry } from "./expiry/expiry.ts";
import type { UnappliedCommand } from "./locks/admission.ts";
import type { StoreKind } from "./store-kind.ts";

/** The keys under a prefix are counted up to this number, which lets a leader append 8 commands on large prefixes at once. */
const MAX_KEYS_PER_PREFIX = 512;

/** The store's rules at a replica: a command counts by its keys, must pass `Admission`, and must not see an expired key. */
export class StorePolicy implements Policy {
  readonly #parts: PolicyParts<StoreKind>;
  /** null until the log is at the cluster version for expiry. A store that has never had an expiring key spends nothing on it. */
  #expiry: Expiry | null = null;

  constructor(parts: PolicyParts<StoreKind>) {
    this.#parts = parts;
    parts.services.attach({
      on: { leader: () => this.#logNotice(), configuration: () => this.#enableExpiry() },
    });
    this.#enableExpiry();
  }

  #enableExpiry(): void {
    if (this.#parts.appender.clusterVersion >= CLUSTER_VERSION_WITH_EXPIRY)
      this.#expiry ??= new Expiry(this.#parts);
  }

  /** At a new leader, logs the notice of `Admission`, if it has one. */
  #logNotice(): void {
    const { kind, raft, reporter } = this.#parts;
    const message = raft.role === "Leader" ? kind.admission.notice : null;
    if (message) reporter.report({ type: "notice", message });
  }

  changesIn(command: CommandBytes): number {
    return this.#parts.kind.changesIn(command, MAX_KEYS_PER_PREFIX);
  }

  isLarge(command: CommandBytes, maxChanges: number): boolean {
    return !this.#parts.kind.hasFewKeys(command, maxChanges);
  }

  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { appender, kind } = this.#parts;
    if (kind.admission.mayNeedCheck(command.schema, command.bytes)) {
      const unapplied = () => this.#unapplied();
      const reason =
        kind.admission.refusalOf(command, unapplied) ??
        this.#expiry?.deleteSeenBy(command, unapplied, now) ??
        null;
      if (reason !== null) return { outcome: "refused", reason };
    }
    return appender.append(this.#expiry?.byWallClock(command) ?? command, awaitedBy, now);
  }

  *#unapplied(): Generator<UnappliedCommand, void> {
    const { commitIndex, leadsFrom } = this.#parts.raft;
    // A new leader does not know yet which of the entries in its log an earlier leader has committed.
    const mayBeCommitted = Math.max(commitIndex, leadsFrom - 1);
    for (const { index, data } of unappliedEntries(this.#parts))
      yield { schema: data.schema, bytes: data.bytes, isCommitted: index <= mayBeCommitted };
  }

  resultOf(reason: string, command: CommandBytes): unknown {
    return this.#parts.kind.admission.resultOf(reason, command);
  }

  prepareRead(
    { keys, timeoutMs }: ReadOptions,
    deadline: number,
  ): PreparedRead | Promise<PreparedRead> | undefined {
    return keys && this.#expiry?.reads.prepare(keys, deadline, timeoutMs);
  }

  metrics(): Metric[] {
    const { clock, kind } = this.#parts;
    const overdueMs = Math.max(0, clock.wallTime() - (kind.expiries.nextAt ?? Number.POSITIVE_INFINITY));
    const help = "Time since the most overdue key on this node should have expired; 0 if no key is due.";
    return [gauge("expiry_overdue_seconds", help, overdueMs / 1000)];
  }
}
