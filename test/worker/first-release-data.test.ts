import { runInDurableObject } from "cloudflare:test";
import { expect, inject, it } from "vitest";
import { fromBase64 } from "../../shared/base64.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { Addresses } from "../../worker/addresses.ts";
import { readConfig } from "../../worker/config.ts";
import { openNode } from "../../worker/running-node.ts";
import { testEnv } from "./support/cluster.ts";

/** Given by test/compat/support/provide-tables.ts. */
interface Table {
  readonly name: string;
  readonly sql: string;
  readonly rows: readonly (string | number | null | { readonly base64: string })[][];
}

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

it("an object opens tables of the first release whole", async () => {
  await runInDurableObject(testEnv.PLAIN.getByName("first-release"), async (_, { storage }) => {
    load(storage, JSON.parse(given("firstReleaseTables")));
    const config = readConfig({ RAFT_NODES: "A=do,B=do,C=do" });
    const running = await openNode({
      id: "B",
      config,
      addresses: new Addresses(config),
      storage,
      transport: { post: () => Promise.reject(new Error("there is no peer")) },
      stateMachine: new KeyValueStore(),
      fetch: undefined,
      quiet: false,
      onQuiet: () => undefined,
      onFatal: (error) => expect.unreachable(String(error)),
    });
    const ask = async (path: string) =>
      await (await running.handle(new Request(`http://edge.example${path}`), "")).json();
    const keys = (await ask("/v1/kv/?recurse&stale")) as object[];
    const { log } = (await ask("/status?log=all")) as { log: object[] };
    const content = [...keys, ...log].map((item) => `${JSON.stringify(item)}\n`).join("");
    expect(content).toBe(given("firstReleaseContent"));
  });
});
