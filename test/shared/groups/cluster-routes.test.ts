import { describe, expect, test } from "vitest";
import { createClient } from "../../../exports/client.ts";
import { createRaftObject, createRaftWorker } from "../../../exports/worker.ts";
import type { Client } from "../../../shared/client/client.ts";
import { DURABLE_OBJECT_BASE } from "../../../shared/protocol/durable-object-base.ts";
import { MAX_WAITING_BYTES } from "../../../worker/config/defaults.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

/** The routes of a Worker's cluster that show addresses, or that depend on the state of the node. */

class Base {}
const WORKER_URL = "https://one.test/raft";
const UNTIL_EVICTED_MS = 60_000;

interface Scene {
  readonly platform: VirtualPlatform;
  readonly send: (url: string, init?: RequestInit) => Promise<Response>;
  /** Returns a client that sends all its requests to the node with this id. */
  readonly clientOf: (id: string) => Client;
  /** The paths of the clients' writes, without the node's prefix. */
  readonly writes: string[];
  readonly leader: string;
  readonly followers: readonly string[];
}

/** Runs `work` in virtual time, on a cluster that has just committed a write. */
async function inCluster(work: (scene: Scene) => Promise<void>): Promise<void> {
  const platform = new VirtualPlatform({ hibernates: true });
  platform.Class = createRaftObject(Base);
  const worker = createRaftWorker({ path: "/raft", authorize: () => "all" });
  const send: Scene["send"] = (url, init) => worker.fetch(new Request(url, init), platform.env);
  const writes: string[] = [];
  const clientOf: Scene["clientOf"] = (id) =>
    createClient({
      nodes: [`${WORKER_URL}/${id}`],
      fetch: (request) => {
        if (request.method !== "GET") writes.push(new URL(request.url).pathname.slice(`/raft/${id}`.length));
        return worker.fetch(request, platform.env);
      },
    });
  await platform.run(async () => {
    await send(`${WORKER_URL}/v1/kv/x?timeout=30s`, { method: "PUT", body: "1" });
    await pause(2000);
    const { leader } = (await (await send(`${WORKER_URL}/status`)).json()) as { leader: string };
    await work({ platform, send, clientOf, writes, leader, followers: [..."ABC".replace(leader, "")] });
  });
}

describe("a lock", { tags: "long" }, () => {
  test.for([0, UNTIL_EVICTED_MS])(
    "that is free takes one write, and so does its release, after %i ms",
    (ms) =>
      inCluster(async ({ clientOf, writes, leader }) => {
        await pause(ms);
        const lock = await clientOf(leader).lock("job");
        await lock.release();
        expect(writes).toEqual(["/v1/session/create", "/v1/txn"]);
      }),
  );

  test.for(["held", "free"])("that is %s is judged correctly by a resumed leader that was deposed", (name) =>
    inCluster(async ({ platform, clientOf, leader, followers }) => {
      await pause(UNTIL_EVICTED_MS);
      platform.stop(leader);
      const held = await clientOf(followers[0]!).lock("held", { ttlMs: 60_000, timeoutMs: 60_000 });
      platform.down.delete(leader);
      const lock = await clientOf(leader).tryLock(name);
      expect(lock && lock.token > held.token).toBe(name === "free" ? true : null);
      await Promise.all([lock?.release(), held.release()]);
      expect(await clientOf(leader).keys("")).toEqual(["x"]);
    }),
  );
});

test("a node without room refuses a large body before it parses it", { tags: "long" }, () =>
  inCluster(async ({ platform, send, leader }) => {
    const body = "x".repeat(1_000_000);
    const put = (path: string): Promise<Response> =>
      send(`${WORKER_URL}/${leader}${path}`, {
        method: "PUT",
        body,
        headers: { "content-length": "1000000" },
      });
    platform.cutOff.add(leader);
    const length = Math.floor(MAX_WAITING_BYTES / body.length);
    const waiting = Array.from({ length }, () => put("/v1/kv/large?timeout=1s"));
    await pause(200);
    expect((await put("/v1/txn")).status).toBe(429);
    await Promise.all(waiting);
  }),
);

describe("addresses begin with the URL of each request", { tags: "long" }, () => {
  const expectShown = async ({ send }: Scene, path: string, init?: RequestInit): Promise<void> => {
    for (const host of ["one.test", "two.test"]) {
      const text = await (await send(`https://${host}/raft/${path}`, init)).text();
      expect(text, path).toContain(host);
      expect(text, path).not.toContain(DURABLE_OBJECT_BASE);
    }
  };

  test("in a healthy cluster", () =>
    inCluster(async (scene) => {
      const [id] = scene.followers;
      const paths = ["observe", "members", "locks", "status/leader", "status/peers", "agent/self"];
      for (const path of ["status", ...paths.map((name) => `v1/${name}`)])
        await expectShown(scene, `${id}/${path}`);
      await expectShown(scene, `${id}/v1/kv/x`, { headers: { "raft-forward": "never" } });
    }));

  test("in the events about peers that are down", () =>
    inCluster(async (scene) => {
      const { platform, send, leader, followers } = scene;
      for (const id of followers) platform.stop(id);
      // This read keeps the node awake, so that it notices the failures.
      const waiting = send(`${WORKER_URL}/${leader}/v1/kv/x?timeout=60s`);
      await pause(20_000);
      await expectShown(scene, `${leader}/v1/observe`);
      await waiting;
    }));

  test("but a command that looks like an address is shown as it is", () =>
    inCluster(async ({ send, leader }) => {
      const cmd = `SET url=${DURABLE_OBJECT_BASE}/A`;
      await send(`${WORKER_URL}/${leader}/command`, { method: "POST", body: JSON.stringify({ cmd }) });
      for (const path of ["status", "v1/observe"])
        expect(await (await send(`${WORKER_URL}/${leader}/${path}`)).text()).toContain(cmd);
    }));
});
