import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, expect } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { DATABASE_FILE } from "../../../ec2-node/disk/storage.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import { DELETION_SCHEMA } from "../../../shared/storage/deletion.ts";
import type { DurableStorage } from "../../../shared/storage/port.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { test } from "../../support/process/sandbox-test.ts";

const counter = {
  initial: () => ({ count: 0 }),
  commands: { SET: (state: { count: number }) => ++state.count },
};

function createTable({ sql }: DurableStorage, name: string): void {
  sql.exec(`CREATE TABLE IF NOT EXISTS ${name} (value INTEGER)`);
}

class Audited extends KeyValueStore {
  override *opening(storage: DurableStorage, applied: number): Generator<void, void> {
    createTable(storage, "audit");
    yield* super.opening(storage, applied);
  }
}

const STATELESS = { open() {}, apply: () => 1, flush() {}, describe: () => "" };

const MACHINES = {
  store: () => new KeyValueStore(),
  subclass: () => new Audited(),
  wrapper() {
    const store = new KeyValueStore();
    return {
      open(storage, applied) {
        createTable(storage, "metrics");
        store.open(storage, applied);
      },
      apply: (entry) => store.apply(entry),
      flush: () => store.flush(),
      describe: (schema, bytes) => store.describe(schema, bytes),
    };
  },
  defined: () => defineStateMachine(counter).create(),
  object: () => defineObject(counter).create(),
  replayed: () => ({ ...STATELESS, volatile: true }),
  sql: () => ({ ...STATELESS, stateTables: ["total"], open: (storage) => createTable(storage, "total") }),
  unlistedSql: () => ({ ...STATELESS, open: (storage) => createTable(storage, "total") }),
} satisfies Record<string, () => StateMachine>;
type Name = keyof typeof MACHINES;

/** Starts and stops a node, which executes one command if `writes`. */
async function run(dataDir: string, name: Name, writes = true): Promise<void> {
  const stateMachine: StateMachine = MACHINES[name]();
  await using node = await startNode({
    id: "A",
    host: "127.0.0.1",
    port: 0,
    dataDir,
    trace: false,
    stateMachine,
  });
  if (writes) await node.execute(name === "defined" || name === "object" ? "SET" : "SET x=1");
}

function inDatabase<Result>(dataDir: string, use: (database: DatabaseSync) => Result): Result {
  using database = new DatabaseSync(join(dataDir, DATABASE_FILE));
  return use(database);
}

const schemaOf = (dataDir: string) =>
  inDatabase(dataDir, (database) =>
    database.prepare("SELECT name FROM sqlite_master WHERE name NOT IN ('raft_runs', 'raft_peers')").all(),
  );

async function expectRefused(dataDir: string, names: readonly Name[]): Promise<void> {
  const before = schemaOf(dataDir);
  for (const name of names) {
    await expect(run(dataDir, name), name).rejects.toMatchObject({ code: "bad-state-machine" });
    expect(schemaOf(dataDir), name).toEqual(before);
  }
}

const STORES = ["store", "subclass", "wrapper"] as const;

describe("a data directory", { tags: "long" }, () => {
  test.for<[Name, Name[]]>([
    ["store", ["defined", "object", "replayed", "sql", "unlistedSql"]],
    ["subclass", ["defined", "sql"]],
    ["defined", [...STORES, "sql", "unlistedSql"]],
    ["object", [...STORES, "sql"]],
    ["replayed", [...STORES]],
    ["sql", [...STORES, "defined", "object", "replayed"]],
    ["unlistedSql", [...STORES, "defined", "object"]],
  ])("of %s is refused by other kinds, and still opens", async ([writer, others], { sandbox }) => {
    const dataDir = sandbox.folder("data");
    await run(dataDir, writer);
    await expectRefused(dataDir, others);
    await run(dataDir, writer);
  });

  test.for<[Name, Name[]]>([
    ["store", ["defined", "sql"]],
    ["defined", ["store", "wrapper", "sql"]],
    ["sql", ["store", "defined"]],
  ])("restored from a backup of %s is refused by other kinds", async ([writer, others], { sandbox }) => {
    const [old, directory] = [sandbox.folder("old"), sandbox.folder("restored")];
    const file = join(sandbox.directory, "backup");
    await run(old, writer);
    await backUpDirectory(file, old, { replace: false });
    await restoreDirectory(file, { directory, id: "A", address: "http://127.0.0.1:1" });
    await expectRefused(directory, others);
    await run(directory, writer);
  });

  test("of the store opens with a subclass and a wrapper, in any order", async ({ sandbox }) => {
    const dataDir = sandbox.folder("data");
    for (const name of ["store", "wrapper", "subclass", "wrapper", "store"] as const)
      await run(dataDir, name);
    await expectRefused(dataDir, ["defined"]);
  });

  test.for<[Name, Name]>([
    ["store", "defined"],
    ["store", "sql"],
    ["defined", "store"],
  ])(
    "that %s has opened without a command belongs to %s once that writes",
    async ([first, second], { sandbox }) => {
      const dataDir = sandbox.folder("data");
      await run(dataDir, first, false);
      await run(dataDir, second);
      await expectRefused(dataDir, [first]);
    },
  );

  test("whose state was deleted, as a group's can be, opens with another kind", async ({ sandbox }) => {
    const dataDir = sandbox.folder("data");
    await run(dataDir, "defined");
    const stateMachine = MACHINES.defined();
    const node = await startNode({
      id: "A",
      host: "127.0.0.1",
      port: 0,
      dataDir,
      trace: false,
      stateMachine,
    });
    await node.execute({ schema: DELETION_SCHEMA, bytes: new Uint8Array() }).finally(() => node.stop());
    await expect(run(dataDir, "store")).resolves.toBeUndefined();
  });

  test("that an earlier release let the store open by mistake still opens", async ({ sandbox }) => {
    for (const writer of ["defined", "sql", "unlistedSql"] as const) {
      const dataDir = sandbox.folder(writer);
      await run(dataDir, writer);
      inDatabase(dataDir, (database) =>
        database.exec("CREATE TABLE keys_written (id); DROP TABLE IF EXISTS raft_sql_state"),
      );
      await expect(run(dataDir, writer)).resolves.toBeUndefined();
    }
  });
});
