import { CLUSTER_VERSION_WITH_EXPIRY } from "../../../shared/raft/cluster-version.ts";
import type { Expiry } from "../../../shared/store/commands/operation-rules.ts";
import type { Operation } from "../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import { decodeOperations } from "../../../shared/store/commands/placed-operations.ts";
import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { expiriesOf } from "../../../shared/store/store-kind.ts";
import { alignClocks, RING_MS, runWithin, withoutLeader } from "../../checkers/due-times.ts";
import type { Clients } from "../../checkers/history.ts";
import type { SimulatedCluster } from "../../cluster/machine.ts";
import { pushLeaderClock } from "../../faults/leader-clock.ts";
import { textWrite } from "../../faults/rollbacks.ts";
import type { CommittedCommand } from "../../invariants/committed-log.ts";
import { Violation } from "../../invariants/violation.ts";
import type { Random } from "../../random.ts";
import type { WorkloadScenario } from "../../scenario.ts";
import { dumpKeys, keyValueClients } from "../store/clients.ts";
import { compareWithLog, replay } from "../store/compare.ts";
import { drawShape } from "../store/load.ts";
import type { KeyValueOperation, Shown } from "../store/node-operation.ts";
import { toNodeOperation } from "../store/node-operation.ts";
import { ReferenceStore } from "../store/reference.ts";
import { TtlCheck } from "./ttl-check.ts";

const MAX_DURATION_MS = 8000;
/** The share of operations that put a new key, which no other write touches. The usual keys seldom stay for a second. */
const SHARE_OF_NEW_KEYS = 0.1;
const SHARE_OF_EXPIRING_PUTS = 0.6;

/**
 * The store's usual clients, with an expiry on many of their puts. A reference store follows the log, and each expiry entry
 * is checked against it. Some expiry times are past or near, so that expiries race with later puts.
 */
export class ExpiryScenario implements WorkloadScenario {
  readonly clients: Clients<KeyValueStore, KeyValueOperation>;
  readonly write = textWrite;
  readonly #random: Random;
  readonly #reference = new ReferenceStore();
  readonly #clockFaults: Random | null;
  #cluster!: SimulatedCluster;
  #ttls!: TtlCheck;
  #correctClocks: (() => void) | null = null;
  #newKeys = 0;
  #isSettling = false;

  /** With `clockFaults`, the leader's clock goes ahead and back at times that are drawn from it. */
  constructor(random: Random, clockFaults: Random | null) {
    this.#random = random;
    this.#clockFaults = clockFaults;
    const usual = keyValueClients(random.int(4, 8), drawShape(random));
    this.clients = {
      ...usual,
      next: (client, own) => {
        if (this.#isSettling) return usual.next(client, own);
        if (own.chance(SHARE_OF_NEW_KEYS)) return this.#putOfNewKey(own);
        return this.#withReadCheck(this.#withExpiries(usual.next(client, own), own, SHARE_OF_EXPIRING_PUTS));
      },
      // The search for an order knows only the clients' writes. The log has the expiries too.
      judge: (history) => compareWithLog(history, this.#cluster.monitor.log),
      compare: () => null,
      dump: (store) => this.#checkedDump(store),
    };
  }

  /** A linearizable read must omit a key whose expiry time every clock had passed when the read began. */
  #withReadCheck(operation: KeyValueOperation): KeyValueOperation {
    const { on, name } = operation;
    if (operation.type !== "read" || on.type !== "read" || on.form === "text" || on.mode.type === "local")
      return operation;
    const { machines, monitor, scheduler } = this.#cluster;
    const began = scheduler.now;
    const read = (store: KeyValueStore): Shown => {
      const shown = operation.read(store) as Shown;
      const time = Math.min(...machines.map(({ options }) => options.clock.shownSince(began).low));
      for (const { key, expiresAt = time } of shown.items)
        if (expiresAt < time)
          monitor.report(
            "keys-expire",
            `${name} began at ${time}, and shows ${key}, which expired at ${expiresAt}`,
          );
      return shown;
    };
    return { ...operation, read };
  }

  #putOfNewKey(random: Random): KeyValueOperation {
    const step = { type: "put", key: `new/${++this.#newKeys}`, value: "v", on: null } as const;
    const plain = toNodeOperation({ type: "write", form: "batch", atomic: false, steps: [step] });
    return this.#withExpiries(plain, random, 1, (inMs) => this.#ttls.ask(step.key, inMs));
  }

  #withExpiries(
    operation: KeyValueOperation,
    random: Random,
    share: number,
    onTtl?: (inMs: number) => void,
  ): KeyValueOperation {
    if (operation.type !== "command" || operation.schema !== OPERATIONS_SCHEMA) return operation;
    const { atomic, operations: plain } = decodeOperations(operation.bytes);
    const expiries = plain.map(({ type }) =>
      type === "put" && random.chance(share) ? this.#drawExpiry(random) : null,
    );
    for (const expiry of expiries) if (expiry !== null && "inMs" in expiry) onTtl?.(expiry.inMs);
    const operations = plain.map(
      (one, at): Operation => (expiries[at] && one.type === "put" ? { ...one, expiry: expiries[at] } : one),
    );
    const name = `${operation.name} expiring ${JSON.stringify(expiries)}`;
    return { ...operation, name, bytes: encodeOperations({ atomic, operations }) };
  }

  #drawExpiry(random: Random): Expiry {
    if (random.chance(0.5)) return { inMs: random.int(1000, random.pick([1500, MAX_DURATION_MS])) };
    return { atMs: random.pick(this.#cluster.machines).options.clock.wallTime() + random.int(-500, 300) };
  }

  start(cluster: SimulatedCluster): void {
    this.#cluster = cluster;
    this.#ttls = new TtlCheck(cluster);
    this.#correctClocks = this.#clockFaults && pushLeaderClock(cluster, this.#clockFaults);
    cluster.monitor.log.onCommand = (command) => this.#follow(command);
  }

  endFaults(): void {
    this.#correctClocks?.();
  }

  #expiring(): ReturnType<ReferenceStore["list"]> {
    return this.#reference.list("").filter(({ expiresAt }) => expiresAt !== undefined);
  }

  #follow(command: CommittedCommand): void {
    const { counts, monitor } = this.#cluster;
    if (command.ownTerm !== null) this.#checkExpiry(command, command.ownTerm);
    else this.#ttls.follow(command);
    const before = command.ownTerm === null ? this.#expiring() : [];
    const [result, right] = [command.result, replay(this.#reference, command)].map((one) =>
      JSON.stringify(one),
    );
    if (result !== right)
      monitor.report("answers-follow-log", `entry ${command.index} gave ${result}, and not ${right}`);
    for (const { key, modifyRevision } of before) {
      const now = this.#reference.get(key);
      if (now === null) counts.add("expiring keys deleted by a client");
      else if (now.modifyRevision !== modifyRevision)
        counts.add(`expiries ${now.expiresAt === undefined ? "removed" : "moved"} by a put`);
    }
  }

  /** Checks an entry of the leader's own against the state before it. */
  #checkExpiry({ index, bytes }: CommittedCommand, term: number): void {
    const { counts, monitor, machines } = this.#cluster;
    const leader = monitor.elections.leaderOf(term);
    const latestMs = machines.find(({ id }) => id === leader)!.options.clock.latestWallTime;
    for (const { key, cas } of decodeOperations(bytes).operations) {
      const stored = this.#reference.get(key);
      if (stored === null) continue;
      const { modifyRevision, expiresAt = Number.POSITIVE_INFINITY } = stored;
      if (cas !== null && cas !== modifyRevision) counts.add("expiries overtaken by a put");
      else if (expiresAt > latestMs) {
        const what = `${key} of entry ${modifyRevision}, which expires at ${expiresAt}`;
        monitor.report(
          "only-due-keys-expire",
          `entry ${index} deletes ${what}; the clock of ${leader} has reached ${latestMs}`,
        );
      } else {
        counts.add("keys expired");
        if (monitor.logs.committedTerm(modifyRevision) !== term)
          counts.add("keys expired under a later leader");
      }
    }
  }

  /** Checks that this replica, should it become the leader, would wake for its earliest expiry. */
  #checkedDump(store: KeyValueStore): string {
    const nextAt = expiriesOf(store)?.nextAt ?? Number.POSITIVE_INFINITY;
    for (const { key, expiresAt = Number.POSITIVE_INFINITY } of store.dump()) {
      if (expiresAt >= nextAt) continue;
      this.#cluster.monitor.report(
        "keys-expire",
        `a replica's next expiry is at ${nextAt}, but its ${key} expires at ${expiresAt}`,
      );
    }
    return dumpKeys(store);
  }

  async settle(): Promise<void> {
    const cluster = this.#cluster;
    this.#isSettling = true;
    alignClocks(cluster);
    await this.#awaitExpiries("after the faults");
    // A member that is gone permanently can keep the cluster version down for longer than a run lasts.
    if ((cluster.monitor.logs.committedConfiguration?.level ?? 0) < CLUSTER_VERSION_WITH_EXPIRY) return;
    const expiry = { inMs: this.#random.pick([1000, 3000, MAX_DURATION_MS]) };
    const put = { type: "put", key: "last", value: new Uint8Array(1), flags: 0, cas: null, expiry } as const;
    const command = {
      schema: OPERATIONS_SCHEMA,
      bytes: encodeOperations({ atomic: false, operations: [put] }),
    };
    if (await withoutLeader(cluster, command, (when) => this.#awaitExpiries(when)))
      cluster.counts.add("keys expired without the last leader");
  }

  async #awaitExpiries(when: string): Promise<void> {
    const { monitor, scheduler } = this.#cluster;
    const withinMs = 2 * MAX_DURATION_MS + RING_MS;
    let [left, seen] = [this.#expiring(), monitor.log.commands.length];
    const areGone = (): boolean => {
      if (seen !== monitor.log.commands.length)
        [left, seen] = [this.#expiring(), monitor.log.commands.length];
      return left.length === 0;
    };
    if (await runWithin(this.#cluster, areGone, withinMs)) return;
    const detail = `${left.map(({ key }) => key)} not expired within ${withinMs} ms ${when}`;
    throw new Violation("keys-expire", detail, scheduler.now);
  }
}
