import { RaftLiteError } from "../../errors.ts";
import { firstIndexAt } from "../../protocol/restore-index.ts";
import { AUTOMATIC_CLUSTER_VERSION, KNOWN_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import { nodesOf } from "../../raft/configuration.ts";
import type { Configuration, LogIndex, NodeId } from "../../raft/types.ts";
import type { UncountedEntry } from "../../storage/entry.ts";
import { RESTORED_MARK } from "../../storage/entry.ts";
import { COMMAND_KIND, entryOf } from "../../storage/entry-row.ts";
import { recordInstalledSnapshot } from "../../storage/install-snapshot.ts";
import { rowsAfter } from "../../storage/log-pages.ts";
import { NOT_COUNTED } from "../../storage/log-start.ts";
import { LogStore } from "../../storage/log-store.ts";
import { writeHardState, writeMeta } from "../../storage/meta.ts";
import type { DurableStorage } from "../../storage/port.ts";
import { runSteps } from "../../util/run-steps.ts";
import { ownPayload } from "../codec/wire-entry.ts";
import type { Applier } from "../state-machine/applier.ts";
import { seedOf } from "../state-machine/entry-random.ts";
import { installSome } from "../state-machine/staged-tables.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";
import type { Frame, SnapshotEnd, SnapshotHead } from "./frames.ts";
import { IncomingTables } from "./incoming-tables.ts";
import { applyAll, openApplier, openingApplier } from "./offline.ts";

export interface NewCluster {
  /** The id of the new cluster's only member. */
  readonly id: NodeId;
  /** Base URL of that member. */
  readonly address: string;
  /** Random ids. */
  readonly clusterId: string;
  readonly storeId: string;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

/** The number of frames between two syncs. A sync lets the storage truncate its write-ahead log. */
const FRAMES_PER_SYNC = 16;
const TOGETHER_BYTES = 1 << 20;
/** More entries than a cluster is expected to write after a backup or a restore. */
const MANY_ENTRIES = 2 ** 32;

/**
 * Restores a backup into empty storage, as the only member of a new cluster. `frames` is the whole backup, including its end
 * frame. All entries are applied, even uncommitted ones. With `isStandIn`, the state machine is only a placeholder for the
 * user's program, which applies the entries after the stored state when its node starts.
 *
 * The new log begins far above the old log, and above the log of any earlier restore (`firstIndexAfter`). So no index is
 * ever reused, and clients that wait for changes since an old index see that everything may have changed.
 */
export async function restoreBackup(
  storage: DurableStorage,
  frames: AsyncIterable<Frame>,
  stateMachine: StateMachine,
  cluster: NewCluster,
  isStandIn = stateMachine.volatile === true,
): Promise<void> {
  const { log, applier } = await loadBackup(storage, frames, stateMachine, cluster, isStandIn);
  removeUnneeded(storage, log, applier);
  bootstrap(storage, log, applier, cluster);
  // Reopening the log verifies and counts its entries.
  LogStore.open(storage, { id: cluster.id, mintStoreId: () => cluster.storeId });
  await storage.sync();
}

/** The first half of `restoreBackup`. Leaves `stateMachine` open with the old cluster's state, including its sessions. */
export async function loadBackup(
  storage: DurableStorage,
  frames: AsyncIterable<Frame>,
  stateMachine: StateMachine,
  cluster: Pick<NewCluster, "id" | "storeId" | "clusterId">,
  isStandIn = false,
): Promise<{ readonly log: LogStore; readonly applier: Applier }> {
  const identity = { id: cluster.id, mintStoreId: () => cluster.storeId };
  // Open the log and the state machine once, only to create their tables.
  openApplier(storage, LogStore.open(storage, identity), stateMachine);
  stateMachine.close?.();
  await installSnapshot(storage, frames, cluster.clusterId, stateMachine);
  const log = LogStore.open(storage, identity);
  checkClusterVersion(log);
  const applier = await runSyncing(storage, openingApplier(storage, log, stateMachine));
  log.saveChecked(storage);
  if (!isStandIn) applyAll(log, applier, () => storage.transactionSync(() => applier.flush(true)));
  return { log, applier };
}

/** Runs steps that may write much, as the store does when it builds its index of expiries. A sync is free if none has written. */
async function runSyncing<Result>(storage: DurableStorage, steps: Generator<void, Result>): Promise<Result> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    await storage.sync();
  }
}

async function installSnapshot(
  storage: DurableStorage,
  frames: AsyncIterable<Frame>,
  clusterId: string,
  { stateTables }: StateMachine,
): Promise<void> {
  const { sql } = storage;
  const tables = new IncomingTables(sql, stateTables);
  let head: SnapshotHead | undefined;
  let end: SnapshotEnd | undefined;
  let written = 0;
  for await (const frame of frames) {
    if (frame.kind === "head") head = frame.head;
    else if (frame.kind === "end") end = frame.end;
    else {
      const { rows } = frame;
      tables.check(rows, true);
      storage.transactionSync(() => tables.add(rows));
      if (++written % FRAMES_PER_SYNC === 0) await storage.sync();
    }
  }
  const { start } = head!;
  // The backup may omit table definitions only if the program has `stateTables`, because only such a program can create the
  // tables itself.
  tables.checkEnd(end!, stateTables !== undefined);
  storage.transactionSync(() => {
    tables.install(end!.tables, end!.schema);
    // Use the highest term in the log: unapplied entries may have a later term than the last applied entry.
    const { term } = sql.exec<{ term: number }>("SELECT max(term) AS term FROM entries").one();
    recordInstalledSnapshot(sql, { ...end!, start, term, clusterId });
  });
  while (storage.transactionSync(() => installSome(sql))) {
    if (++written % FRAMES_PER_SYNC === 0) await storage.sync();
  }
}

function checkClusterVersion({ configurations }: LogStore): void {
  const clusterVersion = configurations.at(-1)?.configuration.level ?? 1;
  if (clusterVersion <= KNOWN_CLUSTER_VERSION) return;
  const message =
    `it comes from a cluster at level ${clusterVersion}, ` +
    `but this release supports up to level ${KNOWN_CLUSTER_VERSION}: use a newer release`;
  throw new RaftLiteError("snapshot-unknown", message);
}

/** Removes the entries of the old cluster to which the state does not refer. */
function removeUnneeded(storage: DurableStorage, log: LogStore, applier: Applier): void {
  const { applied } = applier;
  const isNeeded = runSteps(applier.neededEntries() ?? keepAll());
  for (let reached = 0; reached < applied;) {
    reached = storage.transactionSync(() => log.sweep(reached, applied, isNeeded));
  }
}

function* keepAll(): Generator<void, () => boolean> {
  return () => true;
}

/**
 * Returns the index of the new cluster's first entry. Clients use indexes as fencing tokens, so it must exceed the indexes
 * of all clusters restored earlier, even from other backups. Those are unknown here, so the index is derived from the clock.
 * If the clock has gone back, the index is instead far above the backup's `last` index. Throws `clock-wrong`.
 */
function firstIndexAfter(last: LogIndex, now: number): LogIndex {
  const byClock = firstIndexAt(now);
  const first = byClock > last ? byClock : last + MANY_ENTRIES;
  if (Number.isSafeInteger(first + MANY_ENTRIES)) return first;
  const message = `the new indexes would be too large: check this machine's clock, which reads ${new Date(now).toISOString()}`;
  throw new RaftLiteError("clock-wrong", message);
}

/** Rewrites the storage for the first member of the new cluster. */
function bootstrap(storage: DurableStorage, old: LogStore, applier: Applier, cluster: NewCluster): void {
  const { sql } = storage;
  const { id, storeId, address, clusterId, now } = cluster;
  const first = firstIndexAfter(old.lastIndex, now);
  const term = old.hardState.term + 1;
  const former = old.configurations.at(-1)!.configuration;
  const { stateMachineVersion } = former;
  const configuration: Configuration = {
    clusterId,
    slots: [{ id, storeId, address }],
    level: Math.max(AUTOMATIC_CLUSTER_VERSION, former.level ?? 0),
    ...(stateMachineVersion !== undefined && { stateMachineVersion }),
  };
  const { time, commands } = old.start;
  const start = { index: first - 1, time, commands, ...NOT_COUNTED };
  storage.transactionSync(() => {
    // Of the old cluster's entries, keep only the commands.
    sql.exec("DELETE FROM entries WHERE kind <> ?", COMMAND_KIND);
    writeHardState(sql, { term, votedFor: null });
    writeMeta(sql, "logStart", JSON.stringify(start));
    writeMeta(sql, "applied", start.index);
    writeMeta(
      sql,
      "formerNodes",
      JSON.stringify(nodesOf(former).map(({ id, address }) => ({ id, address }))),
    );
    applier.beginNewCluster(first);
  });
  const log = LogStore.open(storage, { id, mintStoreId: () => storeId });
  const data = ownPayload(time, configuration);
  const kind = "configuration";
  storage.transactionSync(() => {
    log.append([{ index: first, term, kind, size: data.bytes.length, configuration, data }]);
    log.saveApplied(first);
    // If the backup has a stored state, mark the log as compacted up to here, because only that state holds the earlier
    // commands' effects. A program that cannot read the state then refuses to start, instead of replaying an incomplete log.
    if (applier.replayFrom > 0) log.sweep(start.index, first, () => true);
  });
  moveUnapplied(storage, log, old.lastIndex, applier, former.clusterId);
  // `moveUnapplied` has recorded the idempotency keys of the moved entries, so store them now.
  storage.transactionSync(() => applier.dedup.beginNewCluster(time));
}

/**
 * Moves the unapplied commands to new indexes in the restored log. They also get new origins (the keys for deduplication),
 * because the old ones could make the new cluster's commands look like duplicates. The new origin holds the command's old
 * random seed, so the command yields the same random numbers that a client may already have seen. `clusterId` is the old
 * cluster's id.
 */
function moveUnapplied(
  storage: DurableStorage,
  log: LogStore,
  upTo: LogIndex,
  { applied, dedup }: Applier,
  clusterId: string,
): void {
  const { sql } = storage;
  const { term } = log.hardState;
  for (let last = applied; last < upTo;) {
    const entries = rowsAfter(sql, last, upTo, TOGETHER_BYTES).map(entryOf);
    if (entries.length === 0) break;
    const moved: UncountedEntry[] = [];
    for (const entry of entries) {
      const { kind, size, data } = entry;
      // Drop duplicate and expired commands now, because they could not be recognized once they have new origins.
      if (dedup.skips(entry) !== null) continue;
      dedup.record(entry, undefined);
      const index = log.lastIndex + 1 + moved.length;
      const own = { node: RESTORED_MARK + seedOf({ ...entry, clusterId }), boot: 0, sequence: 0, floor: 0 };
      moved.push({ index, term, kind, size, data: { ...data, origin: own } });
    }
    last = entries.at(-1)!.index;
    storage.transactionSync(() => log.append(moved));
  }
  storage.transactionSync(() => {
    sql.exec("DELETE FROM entries WHERE idx > ? AND idx <= ?", applied, upTo);
    writeMeta(sql, "logStart", JSON.stringify({ ...log.start, ...NOT_COUNTED }));
  });
}
