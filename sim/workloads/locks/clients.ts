import type { TransactionResult, TransactionStep } from "../../../shared/store/commands/transaction.ts";
import { isRead } from "../../../shared/store/commands/transaction.ts";
import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { Clients, HistoryRecord, Stage } from "../../checkers/history.ts";
import { LockInvariants } from "../../invariants/locks.ts";
import type { Random } from "../../random.ts";
import { dumpKeys } from "../store/clients.ts";
import { compareWithReference } from "./compare.ts";
import { Holder } from "./holder.ts";
import { LockLoad } from "./load.ts";
import type { LockOperation } from "./operation.ts";
import { listLocks, toLockOperation } from "./operation.ts";

/** The number of clients without a session. */
const OTHERS = 3;

/**
 * The lock workload: clients that hold locks, other clients that send transactions, and the checker of their history. Each
 * simulation needs its own instance.
 */
export class LockClients implements Clients<KeyValueStore, LockOperation> {
  readonly count: number;
  readonly #load: LockLoad;
  #holders: readonly Holder[] = [];
  #stage!: Stage;
  #invariants!: LockInvariants;

  constructor(random: Random) {
    this.count = random.int(3, 6) + OTHERS;
    this.#load = new LockLoad(random);
  }

  begin(stage: Stage): void {
    this.#stage = stage;
    this.#invariants = new LockInvariants(stage);
    this.#holders = Array.from({ length: this.count - OTHERS }, () => new Holder(this.#load, stage));
    stage.log.onCommand = (command) => this.#invariants.applied(command);
  }

  next(client: number, random: Random): LockOperation {
    const holder = this.#holders[client];
    if (holder?.lock) this.#invariants.usesResource(holder.lock.index);
    return toLockOperation((holder ?? this.#load).next(random));
  }

  pauseMs(client: number, random: Random): number {
    return this.#holders[client]?.pauseMs(random) ?? 0;
  }

  answered({ client, node, operation: { request }, outcome, held }: HistoryRecord<LockOperation>): void {
    const { counts } = this.#stage;
    if (outcome.type === "unknown") counts.add(`locks: unknown outcome of ${request.type}`);
    if (outcome.type !== "ok") return;
    this.#holders[client]?.heard(request, outcome, node);
    if (request.type === "transaction") this.#heard(request.steps, outcome.result as TransactionResult);
    if (request.type !== "renew") return;
    counts.add(`locks: renewals ${outcome.result ? "acknowledged" : "too late"}`);
    if (outcome.result) this.#invariants.renewed(request.id, held!.fromMs);
  }

  #heard(steps: readonly TransactionStep[], result: TransactionResult): void {
    const { counts } = this.#stage;
    const { errors } = result;
    this.#load.heard(result);
    counts.add(
      `transactions: ${steps.every(isRead) ? "read-only" : "writing"}, ${errors.length > 0 ? "refused" : "done"}`,
    );
    if (errors.length === 0) for (const { verb } of steps) counts.add(`transactions: ${verb} done`);
    for (const { message } of errors) {
      const [reason] = /lock delay|already held|invalid session/.exec(message) ?? [];
      if (reason !== undefined) counts.add(`locks: refused, ${reason}`);
    }
  }

  unfinished(): readonly string[] {
    return [...this.#invariants.timers];
  }

  judge(history: readonly HistoryRecord<LockOperation>[]): string | null {
    return compareWithReference(history, this.#stage.log);
  }

  dump(store: KeyValueStore): string {
    const { sessions, taken } = listLocks(store);
    const timers = [...(store.leaderTimers?.running ?? [])].sort();
    const locks = [sessions.map((id) => store.sessions.get(id)), taken, timers, store.lastSessionChange];
    return `${JSON.stringify(locks)} ${dumpKeys(store)}`;
  }
}
