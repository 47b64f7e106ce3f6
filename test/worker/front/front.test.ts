import { afterEach, describe, expect, it, vi } from "vitest";
import { readConfig } from "../../../worker/config/config.ts";
import { LEADER_RECHECK_MS } from "../../../worker/config/defaults.ts";
import type { FrontOptions } from "../../../worker/front/front.ts";
import { Front } from "../../../worker/front/front.ts";
import { LEADER_HEADER, NOT_RUNNING_HEADER } from "../../../worker/http/headers.ts";

/** What a node does with a request: answers as leader or follower, is stopped, dies, or finds no leader. */
type Behaviour = { leader: string | null } | "stopped" | "dead" | "cut off";

/** Creates a front Worker over fake nodes with the given behaviours, and records each node's requests. */
function frontOver(behaviours: Record<string, Behaviour>, settings = {}, options?: FrontOptions) {
  const asked: string[] = [];
  const askedForLeader: string[] = [];
  const front = new Front(
    readConfig(settings),
    async ({ id }, request) => {
      const body = await request.text();
      const { pathname, search } = new URL(request.url);
      asked.push(`${id} ${request.method} ${pathname}${search}${body && ` ${body}`}`);
      const behaviour = behaviours[id]!;
      if (behaviour === "dead") throw new Error("the object died");
      if (behaviour === "cut off") return new Response("no leader", { status: 503 });
      if (behaviour === "stopped") {
        return new Response("stopped", { status: 503, headers: { [NOT_RUNNING_HEADER]: "1" } });
      }
      const headers: Record<string, string> =
        behaviour.leader === null ? {} : { [LEADER_HEADER]: behaviour.leader };
      return new Response(`from ${id}`, { headers });
    },
    options,
    ({ id }) => {
      askedForLeader.push(id);
      const behaviour = behaviours[id]!;
      if (behaviour === "dead") throw new Error("the object died");
      return Promise.resolve(typeof behaviour === "string" ? null : behaviour.leader);
    },
  );
  const method = async ({ id }: { readonly id: string }) => {
    const behaviour = behaviours[id]!;
    if (behaviour === "dead") throw new Error("the object died");
    if (typeof behaviour === "string")
      throw { code: "timeout", status: 503, details: { outcome: "unknown" } };
    return id;
  };
  /** Each of these functions writes once, and resolves with the id of the node that served the write, or "!" on failure. */
  const write = {
    call: () => front.callMethod(method, false).catch(() => "!"),
    async fetch() {
      const reply = await post("/command", "hi", LENGTH_2);
      return reply.ok ? (await reply.text()).slice(-1) : "!";
    },
  };
  const get = async (path: string) => await front.handle(new Request(`http://h${path}`));
  const post = async (path: string, body: BodyInit = "{}", headers = {}) =>
    await front.handle(new Request(`http://h${path}`, { method: "POST", body, headers }));
  return { asked, askedForLeader, write, get, post, ask: (request: Request) => front.handle(request) };
}

const FOLLOWS_B = { leader: "B" } as const;
const ALL_FOLLOW_B = { A: FOLLOWS_B, B: FOLLOWS_B, C: FOLLOWS_B };
const LENGTH_2 = { "content-length": "2" };

describe("the front Worker", () => {
  it("the front Worker serves the simulator page", async () => {
    const { get } = frontOver({ A: "dead", B: "dead", C: "dead" });
    for (const path of ["/sim", "/sim/", "/B/sim"])
      expect(await (await get(path)).text(), path).toContain("<title>Raft Lite simulator");
  });

  it("if a node's id is `sim`, /sim is routed to that node instead of the simulator page", async () => {
    const { get } = frontOver({ sim: FOLLOWS_B, B: FOLLOWS_B }, { RAFT_NODES: "sim=do,B=do" });
    expect(await (await get("/sim")).text()).toBe("from sim");
  });

  it.each([
    ["/A/status?log=3", "A GET /status?log=3"],
    ["/B/v1/kv/a%2Fb/../c", "B GET /v1/kv/c"],
    ["/C/v1/kv/A/status", "C GET /v1/kv/A/status"],
    ["/A", "A GET /"],
    ["/A/", "A GET /"],
    ["/A?log=3", "A GET /?log=3"],
    ["/A//status", "A GET //status"],
  ])("the front Worker strips the node id from %s", async (path, expected) => {
    const { asked, get } = frontOver(ALL_FOLLOW_B);
    expect(await (await get(path)).text()).toBe(`from ${expected[0]}`);
    expect(asked).toEqual([expected]);
  });

  it.each([
    ["/raft/B/status?log=3", "B GET /status?log=3"],
    ["/raft/B/v1/kv/a%2Fb%3f", "B GET /v1/kv/a%2Fb%3f"],
    ["/raft/B", "B GET /"],
    ["/raft/B?log=3", "B GET /?log=3"],
    ["/raft/status", "A GET /status"],
    ["/raft?x", "A GET /?x"],
    ["/raft/", "A GET /"],
    ["/raft/raft", "A GET /raft"],
    ["/raft/tally/all", "A GET /tally/all"],
  ])("the front Worker strips its path prefix from %s", async (path, expected) => {
    const { asked, get } = frontOver(ALL_FOLLOW_B, {}, { path: "/raft", routes: ["tally"] });
    expect((await get(path)).status).toBe(200);
    expect(asked).toEqual([expected]);
  });

  it.each(["/", "/status", "/A/status", "/rafting/A/status", "/tally", "/A/raft/status"])(
    "the front Worker returns 404 for %s, which is outside its path prefix",
    async (path) => {
      const { asked, get } = frontOver(ALL_FOLLOW_B, {}, { path: "/raft", routes: ["tally"] });
      const reply = await get(path);
      expect(reply.status).toBe(404);
      const problem = await reply.json<{ code: string; detail: string }>();
      expect(problem).toMatchObject({
        code: "unknown-route",
        detail: expect.stringContaining("/raft/status"),
      });
      expect(asked).toEqual([]);
    },
  );

  it("the front Worker removes the nodes' internal headers from responses", async () => {
    const { get } = frontOver({ ...ALL_FOLLOW_B, C: "stopped" });
    for (const path of ["/A/status", "/C/status"]) {
      const { headers } = await get(path);
      expect([...headers.keys()].filter((name) => name.startsWith("raft-lite"))).toEqual([]);
    }
  });

  it.each(["/X/status", "/a/status", "/%41/status", "/nope", "/AA"])(
    "the front Worker returns 404 with the valid node ids for %s",
    async (path) => {
      const { asked, get } = frontOver(ALL_FOLLOW_B);
      const reply = await get(path);
      expect(reply.status).toBe(404);
      expect(reply.headers.get("content-type")).toBe("application/problem+json");
      expect(await reply.json()).toMatchObject({ code: "unknown-node", nodes: ["A", "B", "C"] });
      expect(asked).toEqual([]);
    },
  );

  it("a fault injection request to /chaos must name a node", async () => {
    const { asked, post } = frontOver(ALL_FOLLOW_B, { RAFT_CHAOS: "1" });
    const reply = await post("/chaos/stop");
    expect(reply.status).toBe(404);
    expect(await reply.json()).toMatchObject({ code: "unknown-node", nodes: ["A", "B", "C"] });
    expect(asked).toEqual([]);
  });

  it("with chaos disabled, the front Worker forwards /chaos like any other path", async () => {
    const { asked, post } = frontOver(ALL_FOLLOW_B);
    await post("/chaos/stop");
    expect(asked).toEqual(["A POST /chaos/stop {}"]);
  });

  it("the front Worker sends requests to the leader once it knows the leader", async () => {
    const { asked, get, post } = frontOver(ALL_FOLLOW_B);
    await get("/A/health");
    await get("/status");
    await post("/command");
    await get("/v1/kv/x");
    expect(asked.slice(1).map((line) => line[0])).toEqual(["B", "B", "B"]);
  });

  it("the front Worker uses round robin while it knows no leader", async () => {
    const none = { leader: null };
    const { asked, get } = frontOver({ A: none, B: none, C: none });
    for (let n = 0; n < 6; n++) await get("/status");
    expect(asked.map((line) => line[0])).toEqual(["A", "B", "C", "A", "B", "C"]);
  });

  it("the front Worker retries even a write at another node if the leader is stopped", async () => {
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B };
    const { asked, get, post } = frontOver(behaviours);
    await get("/A/health");
    behaviours.B = "stopped";
    behaviours.A = behaviours.C = { leader: "C" };
    const reply = await post("/command", "hi", LENGTH_2);
    expect(reply.status).toBe(200);
    expect(asked.slice(1)).toHaveLength(2);
    expect(asked[1]).toBe("B POST /command hi");
    expect(asked[2]).toMatch(/^[AC] POST \/command hi$/);
    await post("/command");
    expect(asked[3]?.[0]).toBe("C");
  });

  it("the front Worker tries a stopped node last until that node runs again", async () => {
    const behaviours: Record<string, Behaviour> = { A: "stopped", B: { leader: null }, C: { leader: null } };
    const { asked, get } = frontOver(behaviours);
    for (let n = 0; n < 6; n++) expect((await get("/status")).status).toBe(200);
    expect(asked.filter((line) => line[0] === "A")).toHaveLength(1);
    behaviours.A = { leader: null };
    behaviours.B = behaviours.C = "stopped";
    expect(await (await get("/status")).text()).toBe("from A");
    behaviours.B = { leader: "C" };
    behaviours.C = { leader: "C" };
    await get("/B/status");
    // This request still avoids C, but triggers a probe of C, so the next request goes to C.
    expect(await (await get("/status")).text()).not.toBe("from C");
    expect(await (await get("/status")).text()).toBe("from C");
  });

  it("the front Worker returns 503 after finding every node stopped", async () => {
    const { asked, post } = frontOver({ A: "stopped", B: "stopped", C: "stopped" });
    expect((await post("/command", "hi", LENGTH_2)).status).toBe(503);
    expect(asked.map((line) => line[0]).sort()).toEqual(["A", "B", "C"]);
  });

  it("when a node crashes mid-request, the front Worker retries a read elsewhere, but never a write", async () => {
    const { asked, get, post } = frontOver({ A: "dead", B: "dead", C: { leader: "C" } });
    expect(await (await get("/v1/kv/x")).text()).toBe("from C");
    const before = asked.length;
    const { get: _, ...fresh } = frontOver({ A: "dead", B: "dead", C: "dead" });
    const reply = await fresh.post("/command", "hi", LENGTH_2);
    expect(reply.status).toBe(503);
    expect(await reply.json()).toMatchObject({ ok: false, code: "node-unreachable", outcome: "unknown" });
    expect(fresh.asked).toEqual(["A POST /command hi"]);
    // A request that names a node goes to no other node.
    expect((await post("/A/command")).status).toBe(503);
    expect(asked.slice(before)).toEqual(["A POST /command {}"]);
  });

  it("a Go client gets status 500 and the outcome when no node responds", async () => {
    const { post } = frontOver({ A: "dead", B: "dead", C: "dead" });
    const reply = await post("/command", "hi", { ...LENGTH_2, "user-agent": "Go-http-client/2.0" });
    expect(reply.status).toBe(500);
    expect(await reply.json()).toMatchObject({ code: "node-unreachable", outcome: "unknown" });
  });

  it("the front Worker drops the body of a GET request", async () => {
    const { asked, ask } = frontOver({ A: "stopped", B: FOLLOWS_B, C: FOLLOWS_B });
    const sent = new Request("http://h/v1/kv/x", { method: "POST", body: "{}", headers: LENGTH_2 });
    // Fake a GET with a body using a Proxy. Such a request can arrive over the network, but `fetch` cannot create it.
    const request = new Proxy(sent, {
      get: (target, name) => (name === "method" ? "GET" : Reflect.get(target, name, target)),
    });
    expect((await ask(request)).status).toBe(200);
    expect(asked).toEqual(["A GET /v1/kv/x", "B GET /v1/kv/x"]);
  });

  it("the front Worker does not retry a request with a body of unknown length", async () => {
    const { asked, post } = frontOver({ A: "stopped", B: FOLLOWS_B, C: FOLLOWS_B });
    const body = new ReadableStream({
      start(controller) {
        controller.enqueue(new TextEncoder().encode("hi"));
        controller.close();
      },
    });
    expect((await post("/command", body)).status).toBe(503);
    expect(asked).toEqual(["A POST /command hi"]);
  });

  it("the front Worker tries external nodes last", async () => {
    const settings = { RAFT_NODES: "C=http://c.example:1,A=do,B=do", RAFT_SECRET: "s3cret" };
    const none = { leader: null };
    const { asked, get } = frontOver({ A: none, B: none, C: none }, settings);
    for (let n = 0; n < 3; n++) await get("/status");
    expect(asked.map((line) => line[0])).not.toContain("C");
    expect((await get("/C/status")).status).toBe(200);
  });
});

afterEach(() => void vi.restoreAllMocks());

/** Runs `count` writes, `apartMs` apart, and returns their concatenated results. */
async function series(write: () => Promise<string>, count: number, apartMs = 0): Promise<string> {
  let served = "";
  for (let n = 0; n < count; n++) {
    const now = Date.now() + apartMs;
    vi.spyOn(Date, "now").mockReturnValue(now);
    served += await write();
  }
  return served;
}

describe.each(["call", "fetch"] as const)("node selection for %s", (way) => {
  const MINUTES = 300_000;

  it("node selection prefers the leader, and follows a leader change", async () => {
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B };
    const { write } = frontOver(behaviours);
    expect(await series(write[way], 4)).toBe("ABBB");
    behaviours.A = behaviours.B = behaviours.C = { leader: "C" };
    expect(await series(write[way], 4, LEADER_RECHECK_MS)).toBe("BCCC");
  });

  it.each(["dead", "cut off"] as const)(
    "node selection avoids a node that was %s, however long ago",
    async (fault) => {
      const { write } = frontOver({ A: { leader: null }, B: { leader: null }, C: fault });
      expect(await series(write[way], 30, MINUTES)).toMatch(/^AB![AB]+$/);
    },
  );

  it.each(["dead", "cut off"] as const)(
    "node selection avoids a leader that is %s until it answers a probe",
    async (fault) => {
      const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B, B: fault };
      const { write } = frontOver(behaviours);
      expect(await series(write[way], 30, MINUTES)).toMatch(/^A![AC]+$/);
      behaviours.B = FOLLOWS_B;
      expect(await series(write[way], 4, MINUTES)).toMatch(/^[AC]BBB$/);
    },
  );

  it("a failed leader is probed only once per recheck interval", async () => {
    const { write, askedForLeader } = frontOver({ ...ALL_FOLLOW_B, B: "dead" });
    await series(write[way], 20, LEADER_RECHECK_MS / 10);
    expect(askedForLeader.filter((id) => id === "B")).toHaveLength(2);
  });

  it("if all nodes have failed, the node that failed longest ago is tried first", async () => {
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B, B: "dead" };
    const { write } = frontOver(behaviours);
    expect(await series(write[way], 2)).toBe("A!");
    behaviours.A = behaviours.C = "dead";
    expect(await series(write[way], 2)).toBe("!!");
    behaviours.B = FOLLOWS_B;
    expect(await series(write[way], 2)).toBe("BB");
  });

  it("the front Worker shares its knowledge of the nodes between HTTP requests and Durable Object method calls", async () => {
    const { write } = frontOver({ A: "dead", B: { leader: "C" }, C: { leader: "C" } });
    expect(await series(write[way === "call" ? "fetch" : "call"], 2)).toBe("!B");
    expect(await series(write[way], 3)).toBe("CCC");
  });
});

describe("leader discovery", () => {
  it("a method call triggers a leader lookup only if the leader is unknown or the last lookup is stale", async () => {
    const { write, askedForLeader } = frontOver(ALL_FOLLOW_B);
    await series(write.call, 10);
    expect(askedForLeader).toEqual(["A"]);
    await series(write.call, 1, LEADER_RECHECK_MS);
    expect(askedForLeader).toEqual(["A", "B"]);
  });

  it("the front Worker keeps sending method calls to the last known leader while the nodes report no leader", async () => {
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B, C: "dead" };
    const { write } = frontOver(behaviours);
    await write.call();
    behaviours.A = behaviours.B = { leader: null };
    expect(await series(write.call, 4, 300_000)).toBe("BBBB");
  });

  it("a client's abort does not count as a failure of the leader", async () => {
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B };
    const { write, ask } = frontOver(behaviours);
    await write.fetch();
    behaviours.B = "dead";
    await ask(new Request("http://h/B/v1/kv/x?index=9", { signal: AbortSignal.abort() }));
    behaviours.B = FOLLOWS_B;
    expect(await series(write.fetch, 2)).toBe("BB");
  });

  it("an external leader is probed through /health", async () => {
    const settings = { RAFT_NODES: "A=do,B=http://b.example:1,C=do", RAFT_SECRET: "s3cret" };
    const behaviours: Record<string, Behaviour> = { ...ALL_FOLLOW_B, B: "dead" };
    const { write, asked } = frontOver(behaviours, settings);
    expect(await series(write.fetch, 6, LEADER_RECHECK_MS)).toMatch(/^A![AC]+$/);
    behaviours.B = FOLLOWS_B;
    expect(await series(write.fetch, 4, LEADER_RECHECK_MS)).toMatch(/BB$/);
    expect(asked).toContain("B GET /health");
  });

  it("the front Worker sends a method call without waiting for its leader lookup to finish", async () => {
    const never = () => new Promise<never>(() => undefined);
    const front = new Front(readConfig({}), never, undefined, never);
    expect(await front.callMethod(({ id }) => Promise.resolve(id), false)).toBe("A");
  });
});

it("the front Worker returns and logs Cloudflare's overload error, and tries each Durable Object once", async () => {
  const reason = "Durable Object is overloaded. Too many requests queued.";
  const logged = vi.spyOn(console, "error");
  const call = vi.fn(() => Promise.reject(Object.assign(new Error(reason), { overloaded: true })));
  const reply = await new Front(readConfig({}), call).handle(new Request("http://h/v1/kv/key"));
  expect(await reply.json()).toMatchObject({
    platform: "overloaded",
    detail: expect.stringContaining(reason),
  });
  expect(call).toHaveBeenCalledTimes(3);
  expect(logged.mock.calls.join()).toContain(reason);
});

describe("calling an application's method", () => {
  const front = () => new Front(readConfig({}), () => Promise.reject(new Error("no request is made")));
  const ours = (code: string, status: number, details = {}) => ({ code, status, details, remote: true });

  /** Returns the ids of the nodes that a method call tries if every node throws `error`. */
  async function askedFor(error: unknown, isRepeatable = false): Promise<string> {
    const asked: string[] = [];
    const call = ({ id }: { readonly id: string }) => {
      asked.push(id);
      return Promise.reject(error);
    };
    await expect(front().callMethod(call, isRepeatable)).rejects.toBe(error);
    return asked.join("");
  }

  it.each([
    ["reaching a stopped node", ours("stopped", 503, { outcome: "none" })],
    ["reaching a node without a leader", ours("no-leader", 503, { outcome: "none" })],
  ])("a method call is retried at the other nodes after %s", async (_what, error) => {
    expect(await askedFor(error)).toBe("ABC");
  });

  it.each([
    ["an outcome that is unknown", ours("timeout", 503, { outcome: "unknown" })],
    ["a Durable Object's crash", Object.assign(new Error("reset"), { durableObjectReset: true })],
    ["a Durable Object's overload error", Object.assign(new Error("overloaded"), { overloaded: true })],
  ])("after %s, a method call is retried only if it is marked as repeatable", async (_what, error) => {
    expect(await askedFor(error)).toBe("A");
    expect(await askedFor(error, true)).toBe("ABC");
  });

  it.each([
    ["a refusal", ours("bad-argument", 400)],
    ["a state machine error", ours("command-failed", 500, { outcome: "unknown", applied: true })],
    ["an error thrown by the method", Object.assign(new TypeError("x is undefined"), { remote: true })],
  ])("a method call is never retried after %s", async (_what, error) => {
    expect(await askedFor(error, true)).toBe("A");
  });

  it.each([
    ["is overloaded", { overloaded: true }, "BCBB"],
    ["was reset during a method call", { remote: true, durableObjectReset: true }, "BCBB"],
    ["has thrown the method's own error", { remote: true }, "BCAB"],
    ["has refused the arguments", ours("bad-argument", 400), "BCAB"],
  ])(
    "a Durable Object that %s is tried last afterwards only if the error is not the application's",
    async (_what, error, expected) => {
      const one = front();
      await expect(one.callMethod(() => Promise.reject(error), false)).rejects.toBe(error);
      const served = await series(() => one.callMethod(({ id }) => Promise.resolve(id), false), 4);
      expect(served).toBe(expected);
    },
  );

  it("a node that was stopped at the previous method call is tried last", async () => {
    const one = front();
    const asked: string[] = [];
    const call = async ({ id }: { readonly id: string }) => {
      asked.push(id);
      if (id === "A") throw ours("stopped", 503, { outcome: "none" });
      return id;
    };
    for (const expected of ["B", "B", "C", "B"]) expect(await one.callMethod(call, false)).toBe(expected);
    expect(asked.join("")).toBe("ABBCB");
  });
});
