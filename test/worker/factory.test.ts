import { runInDurableObject } from "cloudflare:test";
import { DurableObject } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import type { RaftWorkerOptions } from "../../worker/front/create-raft-worker.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { createRaftGroups } from "../../worker/groups/create-raft-groups.ts";
import { leaderOf, stubOf, testEnv } from "./support/cluster.ts";

const wrongUsage = (message: RegExp) =>
  expect.objectContaining({ code: "wrong-usage", message: expect.stringMatching(message) });

describe("invalid options are refused in one line", () => {
  it.each<[RaftWorkerOptions, RegExp]>([
    [{ path: "raft" }, /invalid path "raft":/],
    [{ path: "/" }, /invalid path "\/":/],
    [{ path: "/raft/" }, /invalid path/],
    [{ path: "//raft" }, /invalid path/],
    [{ path: "/a?b" }, /invalid path/],
    [{ path: "/a/../b" }, /invalid path/],
    [{ path: 5 as never }, /invalid path 5:/],
    [{ routes: ["/tally"] }, /routes: "\/tally" is not the first segment/],
    [{ routes: [""] }, /routes: "" is not the first segment/],
    [{ routes: ["status"] }, /routes: "status" conflicts with a built-in route/],
    [{ routes: "tally" as never }, /routes must be an array/],
    [{ token: "t0ken" } as never, /no option "token"; it would not protect anything/],
    [{ auth: () => false } as never, /no option "auth"; use authorize/],
    [{ binding: "" }, /binding must be the name/],
  ])("`createRaftWorker` rejects the options %o", (options, message) => {
    expect(() => createRaftWorker(options)).toThrow(wrongUsage(message));
  });

  it.each<[object, RegExp]>([
    [{ secret: "hush" }, /no option "secret"; it would not protect anything/],
    [{ machine: {} }, /no option "machine"; use stateMachine/],
    [{ binding: 5 }, /binding must be the name/],
    [{ stateMachine: {} }, /stateMachine must be a factory function/],
    [{ fetch: "tally" }, /fetch must be a function/],
    [{ alarm: 5 }, /alarm must be a function/],
  ])("`createRaftObject` rejects the options %o", (options, message) => {
    expect(() => createRaftObject(DurableObject, options)).toThrow(wrongUsage(message));
  });

  it.each<[object, RegExp]>([
    [{ backup: { bucket: "COPIES" } }, /no option "backup"; use backups/],
    [{ jurisdiction: "eu" }, /use place/],
    [{ authorise: () => false }, /use authorize/],
    [{ stateMachine: () => null }, /use machine/],
  ])("`createRaftGroups` rejects the options %o", (options, message) => {
    expect(() => createRaftGroups(DurableObject, { env: testEnv, ...options })).toThrow(wrongUsage(message));
  });

  it("a misspelled jurisdiction from `place` is rejected", async () => {
    const place = () => ({ locations: ["weur", "eeur", "weur"], juristiction: "eu" }) as const;
    await expect(createRaftGroups(DurableObject, { env: testEnv, place }).delete("room")).rejects.toThrow(
      /no option "juristiction"/,
    );
  });

  it("`call` rejects an unknown option, and calls nothing", async () => {
    const method = vi.fn();
    await expect(createRaftWorker().call(testEnv, method, { retry: true } as never)).rejects.toThrow(
      wrongUsage(/no option "retry"/),
    );
    expect(method).not.toHaveBeenCalled();
  });

  it("`createRaftObject` throws without the DurableObject base class", () => {
    expect(() => createRaftObject(undefined as never)).toThrow(
      wrongUsage(/requires the DurableObject class/),
    );
  });
});

it("`createRaftWorker` accepts a path of several segments, and custom routes", () => {
  for (const path of ["", "/raft", "/a/b-c/d.e~f"]) createRaftWorker({ path, routes: ["tally", "x.json"] });
});

it("a node id that equals a custom route's name causes a `bad-configuration` error", async () => {
  const said = vi.spyOn(console, "error").mockImplementation(() => undefined);
  const worker = createRaftWorker({ routes: ["B"] });
  const reply = await worker.fetch(new Request("http://h/A/status"), { RAFT: testEnv.RAFT });
  expect(reply.status).toBe(500);
  const { code, detail } = await reply.json<{ code: string; detail: string }>();
  expect([code, detail]).toEqual(["bad-configuration", expect.stringContaining('"B" is a route')]);
  expect(said).toHaveBeenCalledOnce();
  said.mockRestore();
});

it("an unknown RAFT_* name is allowed for a binding, but not for a string variable", async () => {
  const worker = createRaftWorker({ binding: "RAFT_OBJECTS" });
  await leaderOf();
  const ask = async (env: object) => {
    const reply = await worker.fetch(new Request("http://h/A/metrics"), env);
    await reply.text();
    return reply.status;
  };
  expect(await ask({ RAFT_OBJECTS: testEnv.RAFT })).toBe(200);
  const said = vi.spyOn(console, "error").mockImplementation(() => undefined);
  expect(await ask({ RAFT_OBJECTS: testEnv.RAFT, RAFT_TOKENS: "t0ken" })).toBe(500);
  expect(await ask({ RAFT_OBJECTS: "A" })).toBe(500);
  said.mockRestore();
});

describe("a Durable Object's `node` property", () => {
  it("a Durable Object's own methods can execute and read through `node`", async () => {
    await leaderOf();
    const own = await runInDurableObject(stubOf("A"), async ({ node }) => {
      await node.execute("SET own=1");
      return await node.read((store) => new TextDecoder().decode(store.get("own")?.value));
    });
    expect(own).toBe("1");
  });

  it("accessing `node` throws the reason if the node is not running", async () => {
    const said = vi.spyOn(console, "error").mockImplementation(() => undefined);
    const why = await runInDurableObject(stubOf("nobody"), (object) => {
      try {
        return object.node.id;
      } catch (error) {
        return error;
      }
    });
    expect(why).toMatchObject({ code: "unknown-node", status: 404 });
    said.mockRestore();
  });
});
