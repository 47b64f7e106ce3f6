import { describe, expect, test } from "vitest";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import { send as execute, REQUEST } from "../../../support/virtual/locks.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { acquire, create, ONE, step, transaction } from "../../store/locks/commands.ts";
import { twoClients } from "./support.ts";

/** The commands that a leader refuses because they could give a lock a second holder. */

const LONG = { tags: "long" };
const GUARD = ".raft-lite/locks/job";
const DELETE_ALL = {
  schema: OPERATIONS_SCHEMA,
  bytes: encodeOperations({
    atomic: false,
    operations: [{ type: "delete", key: "", recurse: true, cas: null }],
  }),
};

async function withRoutes(ids: readonly string[]) {
  const clients = await twoClients(ids);
  const { get, send, nodes } = clients;
  const ask = (method: string, path: string, body?: unknown, node = nodes[0]) => {
    const init = { method, ...(body !== undefined && { body: JSON.stringify(body) }) };
    const reply = send(new Request(node + path, init)) as Promise<Response>;
    return get(
      reply.then(async (one) => `${one.status} ${one.headers.get("raft-code")} ${await one.text()}`),
    );
  };
  return { ...clients, ask };
}

describe("a recursive delete", () => {
  test("is refused at every node while it covers a held lock, and changes nothing", LONG, async () => {
    const { client, get, ask, nodes, world } = await withRoutes(["A", "B", "C"]);
    await get(client.put("data", "1"));
    const lock = await get(client.lock("job"));
    const { lastIndex } = world.leader.raft;
    for (const node of nodes)
      for (const prefix of ["", ".", ".raft-lite/", GUARD]) {
        const ops = [{ delete: "data" }, { delete: prefix, recurse: true }];
        for (const answer of [
          await ask("DELETE", `/v1/kv/${prefix === "." ? ".r" : prefix}?recurse`, undefined, node),
          await ask("POST", "/v1/kv", { ops }, node),
          await ask("PUT", "/v1/txn", [{ KV: { Verb: "delete-tree", Key: prefix } }], node),
        ])
          expect(answer).toMatch(/^409 .*locks-held.*release the lock/s);
      }
    await expect(get(client.deleteAll(".raft-lite/"))).rejects.toMatchObject({
      code: "locks-held",
      outcome: "none",
    });
    expect(world.leader.raft.lastIndex).toBe(lastIndex);
    await get(lock.release());
    expect(await ask("DELETE", "/v1/kv/?recurse")).toMatch(/^200/);
    expect(world.leader.store.list("")).toEqual([]);
  });

  test("may cover other keys, a registration, and a lock's queue", async () => {
    const { client, other, get, ask, world } = await withRoutes(["A"]);
    await get(client.register("services/web", "up"));
    expect(await ask("DELETE", "/v1/kv/?recurse")).toMatch(/^200/);
    await get(client.lock("job"));
    void other.lock("job").catch(() => undefined);
    await world.until(() => world.leader.store.list(`${GUARD}/`).length > 0);
    for (const prefix of [`${GUARD}/`, `${GUARD}s`, "job"])
      expect(await ask("DELETE", `/v1/kv/${prefix}?recurse`)).toMatch(/^200/);
  });

  test("does not pass a lock that is in the log, but not applied", async () => {
    const world = await cluster();
    const { node, store } = world.leader;
    const [, , deleted] = [create(ONE), acquire(GUARD, ONE), DELETE_ALL].map(
      ({ schema, bytes }) => new Waiting(node.execute(schema, bytes, REQUEST)),
    );
    expect((await world.answer(deleted!)).result).toMatchObject({ refused: "locks-held" });
    expect(store.get(GUARD)?.session).toBe(ONE);
  });

  test("is not refused for an attempt that fails, or for a lock whose release a new leader has yet to apply", async () => {
    const world = await cluster();
    const { leader, followers } = world;
    const { schema, bytes } = acquire(GUARD, ONE);
    void leader.node.execute(schema, bytes, REQUEST);
    expect(await execute(world, DELETE_ALL)).toMatchObject({ ok: true });
    await execute(world, create(ONE));
    await execute(world, acquire(GUARD, ONE));
    await world.run(100);
    await execute(world, transaction(step("delete", GUARD)));
    leader.crash();
    const answers = followers.map(
      ({ node }) => new Waiting(node.execute(DELETE_ALL.schema, DELETE_ALL.bytes, REQUEST)),
    );
    for (const answer of answers) expect((await world.answer(answer)).result).toMatchObject({ ok: true });
  });
});

describe("for its first 33 s, a restored cluster", () => {
  async function afterRestore() {
    const routes = await withRoutes(["A"]);
    const { world } = routes;
    const machine = await restored(world, partsOf(await begin(world, world.leader)), { id: "A" });
    return { ...routes, machine, began: world.now };
  }

  test("grants no lock, and its waiters then get theirs in order", LONG, async () => {
    const { client, other, get, world, machine, began } = await afterRestore();
    expect(machine.events).toContainEqual({ type: "notice", message: expect.stringContaining("first 33 s") });
    expect(await get(client.tryLock("job", { holder: "registration" }))).toBeNull();
    const first = client.lock("job");
    await world.run(1000);
    const second = new Waiting(other.lock("job"));
    const lock = await get(first);
    expect(world.now - began).toBeGreaterThan(32_900);
    expect(world.now - began).toBeLessThan(35_000);
    expect(second.isPending).toBe(true);
    await get(lock.release());
    expect((await world.answer(second)).token).toBeGreaterThan(lock.token);
  });

  test("answers Consul's acquire as in a lock-delay", async () => {
    const { ask, world } = await afterRestore();
    expect(await ask("PUT", `/v1/kv/job?acquire=${ONE}`, 1)).toMatch(/^500 invalid-session/);
    await execute(world, create(ONE, { name: "registration" }));
    expect(await ask("PUT", `/v1/kv/job?acquire=${ONE}`, 1)).toMatch(/^200 null false/);
    expect(await ask("PUT", "/v1/txn", [{ KV: { Verb: "lock", Key: "job", Session: ONE } }])).toMatch(
      /^409 .*"OpIndex":0,.*lock delay: the cluster was restored/,
    );
  });

  test("serves register and update", async () => {
    const { client, get, world, began } = await afterRestore();
    await get(client.register("services/web", "up"));
    await get(client.update("count", () => "1", { timeoutMs: 600_000 }));
    expect(world.now - began).toBeLessThan(1000);
  });
});
