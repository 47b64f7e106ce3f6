import { OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import { decodeOperations } from "../../../shared/store/commands/placed-operations.ts";
import type { SimulatedCluster } from "../../cluster/machine.ts";
import type { CommittedCommand } from "../../invariants/committed-log.ts";

/** How much later than its TTL a key's expiry time may be. */
const TOLERATED_MS = 1000;

/**
 * Compares the expiry times in the log with the TTLs that clients asked for. The leader appended a put between the client's
 * request and the commit, so the TTL must count from a time that its clock showed in between.
 */
export class TtlCheck {
  readonly #cluster: SimulatedCluster;
  readonly #asked = new Map<string, { readonly inMs: number; readonly at: number }>();

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  /** Call it when a client makes the only put of `key`. */
  ask(key: string, inMs: number): void {
    this.#asked.set(key, { inMs, at: this.#cluster.scheduler.now });
  }

  follow({ index, schema, bytes, time }: CommittedCommand): void {
    if (schema !== OPERATIONS_SCHEMA) return;
    const { counts, machines, monitor } = this.#cluster;
    for (const put of decodeOperations(bytes).operations) {
      const asked = this.#asked.get(put.key);
      if (put.type !== "put" || asked === undefined) continue;
      const leader = monitor.elections.leaderOf(monitor.logs.committedTerm(index)!);
      const { low, high } = machines.find(({ id }) => id === leader)!.options.clock.shownSince(asked.at);
      const { expiry = { atMs: Number.POSITIVE_INFINITY } } = put;
      const from = ("atMs" in expiry ? expiry.atMs : time + expiry.inMs) - asked.inMs;
      if (time > high + TOLERATED_MS) counts.add("TTLs set while the log's time was ahead");
      if (from >= low && from <= high + TOLERATED_MS) continue;
      monitor.report(
        "ttl-follows-clock",
        `entry ${index} counts the TTL of ${put.key} from ${from}; the clock of ${leader} showed ${low} to ${high}`,
      );
    }
  }
}
