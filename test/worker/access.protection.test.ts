import { describe, expect, it, vi } from "vitest";
import type { Settings } from "../../worker/config/settings.ts";
import type { RaftWorkerOptions } from "../../worker/front/create-raft-worker.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { Stage } from "./support/stage.ts";

const PUBLIC = "https://raft.workers.example";
const SECRET = { RAFT_SECRET: "s3cret" };
const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } });

async function outcomeOf(reply: Response): Promise<string> {
  const text = await reply.text();
  if (reply.headers.get("content-type")?.startsWith("text/html")) return "page";
  return reply.ok ? "served" : `${reply.status} ${JSON.parse(text).code}`;
}

/** A Worker whose only node serves every request that reaches it. */
function cluster(settings: Settings = {}, options: RaftWorkerOptions = {}) {
  const node = { fetch: async () => new Response("{}"), raftLeader: async () => null };
  const env = { RAFT_NODES: "A=do", ...settings, RAFT: { getByName: () => node } };
  const worker = createRaftWorker(options);
  return async (url: string, init?: RequestInit) =>
    outcomeOf(await worker.fetch(new Request(new URL(url, PUBLIC), init), env));
}

describe("a Worker without a token and without `authorize`", () => {
  it.each([
    "GET /status",
    "GET /A/v1/backup",
    "PUT /v1/kv/health",
    "POST /A/health",
    "GET /A/health/more",
    "GET /A/raft",
    "POST /A/raft/more",
    "GET /A/own",
    "GET /",
  ])("refuses %s under a public name", async (line) => {
    const [method, path] = line.split(" ") as [string, string];
    expect(await cluster()(path, { method })).toBe("403 protected");
  });

  it("serves the routes that need no token", async () => {
    const ask = cluster({}, { path: "/db" });
    for (const path of ["/db/health", "/db/A/metrics"]) expect(await ask(path)).toBe("served");
    expect(await ask("/db/A/raft", { method: "POST" })).toBe("served");
    for (const path of ["/db/ui", "/db/A/sim"]) expect(await ask(path)).toBe("page");
    expect(await ask("/db/A/status")).toBe("403 protected");
  });

  it("serves only host names that no deployment has", async () => {
    for (const host of ["localhost:8787", "a.b.localhost", "192.0.2.1", "[::1]", "raft", "example.com"])
      expect(await cluster()(`http://${host}/status`)).toBe("served");
    for (const host of ["localhost.example", "a.example.com", "192.0.2.1.example", "mylocalhost.example"])
      expect(await cluster()(`http://${host}/status`)).toBe("403 protected");
  });

  it("is opened by a token, RAFT_CHAOS or the secret", async () => {
    expect(await cluster({ RAFT_TOKEN: "t0ken" })("/status")).toBe("served");
    expect(await cluster({ RAFT_CHAOS: "1" })("/status")).toBe("served");
    expect(await cluster(SECRET)("/status", bearer("s3cret"))).toBe("served");
    expect(await cluster(SECRET)("/status", bearer("guess"))).toBe("403 protected");
  });

  it("refuses every route of a group before it calls a member", async () => {
    const settings = { RAFT_CHAOS: "0", ...SECRET };
    const { groups, calls } = new Stage({ settings });
    const ask = (path: string, init?: RequestInit) =>
      groups.fetch(new Request(`${PUBLIC}/g/room${path}`, init));
    expect(await (await ask("/status")).text()).toMatch(/wrangler secret put RAFT_TOKEN.*dev\.host/);
    for (const path of ["/health", "/A/metrics", "/v1/object/read", "/v1/changes"])
      expect(await outcomeOf(await ask(path))).toBe("403 protected");
    expect(await outcomeOf(await ask("", { method: "DELETE" }))).toBe("403 protected");
    expect(await outcomeOf(await ask("/ui"))).toBe("page");
    expect(calls).toEqual([]);
    expect(await outcomeOf(await ask("/v1/kv/x", bearer("s3cret")))).toBe("404 key-not-found");
    const open = new Stage({ settings, authorize: () => true }).groups;
    expect(await outcomeOf(await open.fetch(new Request(`${PUBLIC}/g/room/v1/kv/x`)))).toBe(
      "404 key-not-found",
    );
  });
});

describe("`authorize` of createRaftWorker", () => {
  it("decides under every host name, except for probes and peers", async () => {
    const ask = cluster(SECRET, { authorize: async ({ headers }) => headers.has("member") });
    expect(await ask("/status", { headers: { member: "1" } })).toBe("served");
    for (const url of ["/status", "/A/own", "http://localhost/status"])
      expect(await ask(url)).toBe("403 forbidden");
    expect(await ask("/health")).toBe("served");
    expect(await ask("/status", bearer("s3cret"))).toBe("served");
  });

  it("refuses with a Response that is not ok, and if it throws", async () => {
    const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
    expect(await cluster({}, { authorize: () => new Response(null, { status: 401 }) })("/status")).toBe(
      "403 forbidden",
    );
    expect(await cluster({}, { authorize: () => Promise.reject(new Error("no database")) })("/status")).toBe(
      "500 internal",
    );
    expect(logged.mock.calls.join()).toContain("no database");
    logged.mockRestore();
  });
});
