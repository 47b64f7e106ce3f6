import { runInDurableObject } from "cloudflare:test";
import { expect, inject, it } from "vitest";
import type { Frame } from "../../shared/replica/snapshots/frames.ts";
import { SnapshotFrameReader } from "../../shared/replica/snapshots/frames.ts";
import { restoreBackup } from "../../shared/replica/snapshots/restore.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { fromBase64 } from "../../shared/util/base64.ts";
import { readConfig } from "../../worker/config/config.ts";
import { openNode } from "../../worker/durable-object/running-node.ts";
import { Addresses } from "../../worker/peers/addresses.ts";
import {
  BACKUP_FORMATS,
  contentOf,
  FORMATS,
  fixtureTags,
  OBJECT_FORMATS,
  restoredKeys,
} from "../system/compat/support/content.ts";
import { ledgerObject } from "../system/compat/support/ledger-object.ts";
import { ORIGIN, testEnv } from "./support/cluster.ts";
import { Stage } from "./support/stage.ts";

/** A table dump, as provided by test/system/compat/support/provide-tables.ts. */
interface Table {
  readonly name: string;
  readonly sql: string;
  readonly rows: readonly (string | number | null | { readonly base64: string })[][];
}

const NEW_CLUSTER = {
  id: "B",
  address: "http://b.test",
  clusterId: "c".repeat(32),
  storeId: "5".repeat(32),
  now: 0,
};

const given = inject as (name: string) => string;

function load(storage: DurableObjectStorage, tables: readonly Table[]): void {
  storage.transactionSync(() => {
    for (const { name, sql, rows } of tables) {
      storage.sql.exec(sql);
      for (const row of rows) {
        const values = row.map((value) =>
          typeof value === "object" && value !== null ? fromBase64(value.base64) : value,
        );
        storage.sql.exec(`INSERT INTO ${name} VALUES (${row.map(() => "?").join()})`, ...values);
      }
    }
  });
}

function unpacked(name: string): Response {
  return new Response(
    new Response(fromBase64(given(name))).body!.pipeThrough(new DecompressionStream("gzip")),
  );
}

async function* framesOf(backup: Response): AsyncGenerator<Frame, void> {
  yield* new SnapshotFrameReader().read(await backup.bytes());
}

/** Opens node B, and does not start it. */
function open(
  storage: DurableObjectStorage,
  nodes: string,
  stateMachine: StateMachine = new KeyValueStore(),
): ReturnType<typeof openNode> {
  const config = readConfig({ RAFT_NODES: nodes });
  return openNode({
    identity: { id: "B", label: "B", config },
    addresses: new Addresses(config),
    storage,
    transport: { post: () => Promise.reject(new Error("there is no peer")) },
    stateMachine,
    fetch: undefined,
    quiet: false,
    resumesTerm: false,
    whileOpening: () => undefined,
    requestDepth: { next: 3, record: () => undefined },
    onAlarmReason: () => undefined,
    onQuiesced: () => undefined,
    onFatal: (error) => expect.unreachable(String(error)),
  });
}

function askerOf(running: Awaited<ReturnType<typeof open>>): (path: string) => Promise<unknown> {
  return async (path) => await (await running.handle(new Request(`http://edge.example${path}`))).json();
}

for (const format of FORMATS) {
  it(`a Durable Object opens tables of format ${format} intact`, { tags: fixtureTags(format) }, async () => {
    await runInDurableObject(testEnv.PLAIN.getByName(`format-${format}`), async (_, { storage }) => {
      load(storage, await unpacked(`tables${format}`).json());
      const ask = askerOf(await open(storage, "A=do,B=do,C=do"));
      // The fixtures of formats 2 and 3 show an empty value as "". Responses have null, as in Consul.
      const stored = given(`content${format}`).replaceAll('"Value":""', '"Value":null');
      expect(await contentOf(ask, format, "&stale")).toBe(stored);
    });
  });
}

for (const format of BACKUP_FORMATS) {
  it(`a backup of format ${format} is restored intact into a Durable Object's storage`, {
    tags: fixtureTags(format),
  }, async () => {
    await runInDurableObject(testEnv.PLAIN.getByName(`backup-${format}`), async (_, { storage }) => {
      await restoreBackup(storage, framesOf(unpacked(`backup${format}`)), new KeyValueStore(), NEW_CLUSTER);
      const ask = askerOf(await open(storage, "B=do"));
      expect(await ask("/v1/kv/?recurse&stale")).toEqual(
        restoredKeys(given(`content${format}`), expect.any(Number)),
      );
    });
  });
}

it("a key-value group's backup holds no old value, and restores the same keys and indexes", async () => {
  const stage = new Stage();
  for (const key of ["deleted", "kept"]) await stage.put(key, `OLD-${key}`);
  await stage.put("kept", "new value");
  await stage.ask("/g/room/v1/kv/deleted", { method: "DELETE" });
  const rows = (await stage.ask("/g/room/v1/kv/?recurse")).json();
  const backup = await (await stage.groups.fetch(new Request(`${ORIGIN}/g/room/v1/backup`))).bytes();
  expect(new TextDecoder().decode(backup).match(/OLD-\w+|new value/g)).toEqual(["new value"]);
  await runInDurableObject(testEnv.PLAIN.getByName("backup-of-group"), async (_, { storage }) => {
    await restoreBackup(storage, framesOf(new Response(backup)), new KeyValueStore(), NEW_CLUSTER);
    expect(await askerOf(await open(storage, "B=do"))("/v1/kv/?recurse&stale")).toEqual(rows);
  });
});

for (const format of OBJECT_FORMATS) {
  it.for(["tables", "backup"])(
    `a Durable Object opens the %s of a \`defineObject\` state machine in format ${format} without data loss`,
    { tags: fixtureTags(format) },
    async (kind) => {
      await runInDurableObject(testEnv.PLAIN.getByName(`${kind}-${format}`), async (_, { storage }) => {
        const { create, reads } = ledgerObject(false);
        if (kind === "tables") load(storage, await unpacked(`tables${format}`).json());
        else await restoreBackup(storage, framesOf(unpacked(`backup${format}`)), create(), NEW_CLUSTER);
        const machine = create();
        const running = await open(storage, "B=do", machine);
        // The changes after the backup's state are applied when the new cluster commits them.
        if (kind === "backup") running.start();
        await expect
          .poll(() => reads.reminder()(machine), { timeout: 20_000 })
          .toEqual({ at: 1_700_000_000_000, rung: [], migrated: 1 });
        const { entries, memos } = reads.all()(machine);
        expect({ entries, memos: memos.map(({ length }) => length) }).toEqual(
          JSON.parse(given(`content${format}`)),
        );
        await running.node.stop();
      });
    },
  );
}
