import { runInDurableObject } from "cloudflare:test";
import { DurableObject } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import type { Settings } from "../../worker/config/settings.ts";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { createRaftGroups } from "../../worker/groups/create-raft-groups.ts";
import { NOT_RUNNING_HEADER } from "../../worker/http/headers.ts";
import { RaftObject } from "../../worker/main.ts";
import { until } from "../support/until.ts";
import { ask, leaderOf, post, statusOf, testEnv } from "./support/cluster.ts";

const RAFT_ROUTES = [
  "raft",
  "requestVote",
  "request_vote",
  "appendEntries",
  "append_entries",
  "timeoutNow",
  "timeout_now",
  "installSnapshot",
  "install_snapshot",
];

describe("the peer routes", () => {
  it.each(RAFT_ROUTES)("the peer route %s is closed to external callers", async (route) => {
    await leaderOf();
    const before = await statusOf("A");
    const vote = { term: 1_000_000, candidateId: "B", clusterId: before.raft.clusterId };
    for (const body of [JSON.stringify(vote), "{broken", ""]) {
      for (const headers of [{}, { authorization: "Bearer guess" }, { "raft-lite-leader": "A" }]) {
        const reply = await post(`/A/${route}`, body, headers as Record<string, string>);
        expect(reply.status).toBe(403);
        expect(reply.json()).toMatchObject({ ok: false, code: "raft-routes-closed" });
      }
    }
    expect((await post(`/${route}`, vote)).status).toBe(403);
    const { term, log } = await statusOf("A");
    expect({ term, log }).toEqual({ term: before.term, log: before.log });
  });
});

/** Runs a separate single-node cluster with its own settings, instead of those of the tests' Cloudflare Worker. */
function nodeUnder<Result>(
  name: string,
  settings: Settings,
  work: (ask: (path: string, init?: RequestInit) => Promise<Response>) => Promise<Result>,
): Promise<Result> {
  return runInDurableObject(testEnv.PLAIN.getByName(name), async (_, state) => {
    const env = { RAFT: testEnv.RAFT, RAFT_NODES: `${name}=do`, ...settings };
    const object = new RaftObject(state as never, env as never);
    // Wait for startup, because a directly constructed Durable Object can get requests before its storage is open.
    await until("it has started, or will not", async () => {
      const reply = await object.fetch(new Request("http://h/metrics"));
      await reply.text();
      return reply.status === 503 ? undefined : true;
    });
    try {
      return await work((path, init) => object.fetch(new Request(`http://h${path}`, init)));
    } finally {
      await object
        .fetch(new Request("http://h/chaos/stop", { method: "POST" }))
        .then((reply) => reply.text());
    }
  });
}

const bearer = (credential: string) => ({ authorization: `Bearer ${credential}` });

it("a forged raft-lite-path header does not change the peer addresses in a response", async () => {
  await leaderOf();
  const before = await ask("/A/v1/status/peers");
  const headers = { "raft-lite-path": "/elsewhere" };
  for (const path of ["/A/v1/status/peers", "/v1/status/peers"]) {
    expect((await ask(path, { headers })).json<string[]>().sort()).toEqual(before.json<string[]>().sort());
  }
});

describe("a secret", () => {
  it("with RAFT_SECRET, the peer routes accept only callers that send the secret", async () => {
    await nodeUnder("guarded", { RAFT_SECRET: "s3cret", RAFT_CHAOS: "1" }, async (ask) => {
      for (const route of RAFT_ROUTES) {
        for (const headers of [{}, bearer("guess")]) {
          const reply = await ask(`/${route}`, { method: "POST", body: "{broken", headers });
          expect(reply.status).toBe(401);
          expect(await reply.json()).toMatchObject({ code: "unauthorized" });
        }
      }
      const reply = await ask("/raft", { method: "POST", body: "{broken", headers: bearer("s3cret") });
      expect(reply.status).toBe(400);
      await reply.text();
    });
  });

  it("a node sends the first secret to an external peer, and follows no redirect", async () => {
    using fetching = vi
      .spyOn(globalThis, "fetch")
      .mockImplementation(async () => new Response("", { status: 503 }));
    const settings = {
      RAFT_NODES: "calling=do,C=https://c.example",
      RAFT_SECRET: `${"last".repeat(8)}\n${"next".repeat(8)}`,
      RAFT_CHAOS: "1",
    };
    await nodeUnder("calling", settings, async (ask) => {
      await (await ask("/status")).text();
      const [, init] = await until("an RPC", () => fetching.mock.calls[0]);
      expect(init).toMatchObject({ headers: bearer("last".repeat(8)), redirect: "manual" });
    });
  });
});

describe("a token", () => {
  it("a token for app/ cannot access other keys, but can use the web page's routes", async () => {
    const [admin, app] = ["a".repeat(25), "b".repeat(25)];
    const settings = { RAFT_TOKEN: `admin ${admin} all\napp ${app} write:app/`, RAFT_CHAOS: "1" };
    await nodeUnder("limited", settings, async (ask) => {
      const said = async (token: string, method: string, path: string, body: string | null = null) => {
        const reply = await ask(path, { method, body, headers: bearer(token) });
        return `${reply.status} ${await reply.text()}`;
      };
      expect(await said(admin, "PUT", "/v1/kv/private", "1")).toMatch(/^200/);
      expect(await said(app, "POST", "/v1/kv", '{"ops":[{"put":"app/a","value":"1"}]}')).toMatch(/^200/);
      for (const request of [
        ["GET", "/v1/kv/app/%2e%2e/private"],
        ["DELETE", "/v1/kv/app/..?recurse"],
        ["PUT", "/v1/kv/private", "2"],
        ["PUT", "/v1/txn", '[{"KV":{"Verb":"get-tree","Key":""}}]'],
        ["GET", "/v1/backup"],
        ["POST", "/chaos/stop"],
      ] as [string, string, string?][])
        expect(await said(app, ...request)).toMatch(/^403 .*token app may not/);
      for (const path of ["/status", "/v1/observe", "/v1/observe/list?search=a"]) {
        expect(await said(admin, "GET", path)).toContain("private");
        expect(await said(app, "GET", path)).toMatch(/^200 (?!.*private)/s);
      }
      expect(await said(app, "GET", "/v1/observe/list?search=a")).toContain("app/a");
      expect(await said(admin, "POST", "/chaos/stop")).toMatch(/^200/);
    });
  });

  it("RAFT_TOKEN protects the client routes, including the chaos routes", async () => {
    const settings = { RAFT_TOKEN: "t0ken", RAFT_CHAOS: "1" };
    await nodeUnder("tokened", settings, async (ask) => {
      for (const [method, path] of [
        ["GET", "/status"],
        ["POST", "/command"],
        ["POST", "/chaos/stop"],
      ] as const) {
        expect((await ask(path, { method })).status, path).toBe(401);
        expect((await ask(path, { method, headers: bearer("t0ken") })).status, path).not.toBe(401);
      }
    });
  });
});

it.each(["/A/status", "/status", "/C/status"])(
  "the Worker adds no credential of its own to %s",
  async (path) => {
    const shown = async ({ headers }: Request) => new Response(headers.get("authorization") ?? "none");
    using _ = vi.spyOn(globalThis, "fetch").mockImplementation((_url, request) => shown(request as Request));
    const env = {
      RAFT_NODES: "A=do,C=https://c.example",
      RAFT_SECRET: "s3cret",
      RAFT_TOKEN: "t0ken",
      RAFT: { getByName: () => ({ fetch: shown }) },
    };
    const passedOn = async (headers = {}) =>
      (await createRaftWorker().fetch(new Request(`http://h${path}`, { headers }), env)).text();
    expect([await passedOn(), await passedOn(bearer("guess"))]).toEqual(["none", "Bearer guess"]);
  },
);

describe("an external node that responds with a redirect", () => {
  it.each(["/C/command", "/command"])(
    "the Worker does not follow an external node's redirect with the client's token: %s",
    async (path) => {
      const fetching = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("moved"));
      const stopped = {
        fetch: async () => new Response("stopped", { headers: { [NOT_RUNNING_HEADER]: "1" } }),
      };
      const worker = createRaftWorker();
      const env = {
        RAFT_NODES: "A=do,C=https://c.example/raft",
        RAFT_SECRET: "s3cret",
        RAFT: { getByName: () => stopped },
      };
      const headers = { ...bearer("t0ken"), "content-length": "2" };
      const request = new Request(`http://h${path}`, { method: "POST", body: "{}", headers });
      const reply = await worker.fetch(request, env);
      expect(await reply.text()).toBe("moved");
      const [url, passedOn] = fetching.mock.calls[0] as [string, Request];
      expect(url).toBe("https://c.example/raft/command");
      expect(passedOn.redirect).toBe("manual");
      expect(await passedOn.text()).toBe("{}");
      fetching.mockRestore();
    },
  );
});

describe("chaos", () => {
  it("the chaos routes are disabled by default", async () => {
    await nodeUnder("calm", {}, async (ask) => {
      for (const name of ["stop", "start", "crash"]) {
        const reply = await ask(`/chaos/${name}`, { method: "POST" });
        expect(reply.status).toBe(404);
        expect(await reply.json()).toMatchObject({ code: "unknown-route" });
      }
      expect((await ask("/status")).status).toBe(200);
    });
  });

  it("the chaos routes accept only POST, and an unknown action gets 404", async () => {
    await leaderOf();
    expect((await ask("/A/chaos/stop")).status).toBe(405);
    expect((await post("/A/chaos/explode", "")).status).toBe(404);
    expect((await ask("/A/status")).status).toBe(200);
  });
});

describe("a bad configuration", () => {
  const settings = { RAFT_NODES: "A=mars" };

  it("a misconfigured Worker answers every request with the configuration error", async () => {
    const worker = createRaftWorker();
    const env = { ...settings, RAFT: testEnv.RAFT };
    for (const path of ["/", "/A/status", "/status", "/X"]) {
      const request = new Request(`http://h${path}`, { method: "POST", body: "x" });
      const reply = await worker.fetch(request, env);
      expect(reply.status).toBe(500);
      expect(reply.headers.get("content-type")).toBe("application/problem+json");
      const problem = (await reply.json()) as { code: string; detail: string };
      expect(problem).toMatchObject({ code: "bad-configuration", outcome: "none" });
      expect(problem.detail).toContain('RAFT_NODES: "A=mars" is neither "do" nor a URL');
    }
  });

  it("a credential among the options is rejected, because it would protect nothing", () => {
    const options = { token: "t0ken", env: testEnv } as never;
    expect(() => createRaftWorker(options)).toThrow("would not protect anything");
    expect(() => createRaftObject(DurableObject, options)).toThrow("would not protect anything");
    expect(() => createRaftGroups(DurableObject, options)).toThrow("would not protect anything");
  });

  it("a bad configuration prevents a node from starting", async () => {
    await nodeUnder("lost", settings, async (ask) => {
      const reply = await ask("/status");
      expect(reply.status).toBe(500);
      expect(await reply.json()).toMatchObject({ code: "bad-configuration" });
    });
  });
});
