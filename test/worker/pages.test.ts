import { describe, expect, it, vi } from "vitest";
import { GRANT_HEADER } from "../../shared/http/access/limited-grant.ts";
import type { Settings } from "../../worker/config/settings.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { Stage } from "./support/stage.ts";

/** Tests how the Cloudflare Worker checks browser requests, and what it forwards to the nodes. */

const EVIL = { origin: "http://evil.example", "sec-fetch-site": "cross-site" };
const MIXED = { RAFT_NODES: "A=do,C=https://c.example/raft", RAFT_SECRET: "s3cret" };

/** Creates a Worker whose fake Durable Objects accept and record every request. */
function workerUnder(settings: Settings, path = "") {
  const asked: Request[] = [];
  const object = {
    fetch: async (request: Request) => {
      asked.push(request);
      return new Response("answered");
    },
  };
  const worker = createRaftWorker({ path, authorize: () => true });
  const env = { ...settings, RAFT: { getByName: () => object } };
  const ask = (url: string, headers: Record<string, string> = {}, method = "POST") =>
    worker.fetch(new Request(url, { method, headers: { host: new URL(url).host, ...headers } }), env);
  return { asked, ask };
}

describe("a page of another site", () => {
  it.each(["/A/command", "/command", "/A/chaos/stop", "/A/raft", "/X/status", "/"])(
    "a cross-origin request to %s is rejected before it reaches a node",
    async (path) => {
      const { asked, ask } = workerUnder({ RAFT_CHAOS: "1" });
      for (const method of ["POST", "GET", "DELETE", "OPTIONS"]) {
        const reply = await ask(`http://127.0.0.1:8787${path}`, EVIL, method);
        expect(reply.status).toBe(403);
        expect(await reply.json()).toMatchObject({
          code: "cross-site",
          detail: expect.stringContaining('RAFT_ALLOW_ORIGIN = "http://evil.example"'),
        });
        expect([...reply.headers.keys()].filter((name) => name.startsWith("access-control"))).toEqual([]);
      }
      expect(asked).toEqual([]);
    },
  );

  it.each([
    [{ RAFT_ALLOW_ORIGIN: "http://evil.example" }, "http://evil.example"],
    [MIXED, "https://c.example"],
    [{ RAFT_URL: "https://raft.example" }, "https://raft.example"],
  ])("cross-origin requests are allowed with the settings %j", async (settings, origin) => {
    const { asked, ask } = workerUnder(settings);
    const headers = { ...EVIL, origin };
    const preflight = await ask(
      "http://127.0.0.1:8787/A/command",
      { ...headers, "access-control-request-method": "PUT" },
      "OPTIONS",
    );
    expect([preflight.status, preflight.headers.get("access-control-allow-methods")]).toEqual([204, "PUT"]);
    expect(asked).toEqual([]);
    for (const [path, status] of [
      ["/A/command", 200],
      ["/X/command", 404],
    ] as const) {
      const reply = await ask(`http://127.0.0.1:8787${path}`, headers);
      await reply.text();
      expect([reply.status, reply.headers.get("access-control-allow-origin")]).toEqual([status, origin]);
    }
  });
});

describe("the Worker's host name", () => {
  const unmarked = { "user-agent": "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0" };

  it("over HTTPS, the Worker accepts browser requests for any host name", async () => {
    const { ask } = workerUnder({});
    const own = { origin: "https://raft.workers.example", "sec-fetch-site": "same-origin" };
    for (const headers of [own, unmarked]) {
      expect((await ask("https://raft.workers.example/A/status", headers)).status).toBe(200);
    }
  });

  it("over plain HTTP, browser requests need the host name in RAFT_HOST_NAME", async () => {
    const refused = await workerUnder({}).ask("http://raft.lan:8787/A/status", unmarked, "GET");
    expect(refused.status).toBe(403);
    expect(await refused.json()).toMatchObject({
      detail: expect.stringContaining('RAFT_HOST_NAME = "raft.lan"'),
    });
    const { ask } = workerUnder({ RAFT_HOST_NAME: "raft.lan" });
    expect((await ask("http://raft.lan:8787/A/status", unmarked, "GET")).status).toBe(200);
  });

  it("a token and a read of /health pass under any host name", async () => {
    const token = "t".repeat(32);
    const status = async (settings: Settings, path: string, headers = {}) =>
      (await workerUnder(settings).ask(`http://raft.lan:8787${path}`, { ...unmarked, ...headers }, "GET"))
        .status;
    const bearer = { authorization: `Bearer ${token}` };
    expect(await status({ RAFT_TOKEN: token }, "/A/status", bearer)).toBe(200);
    expect(await status({}, "/A/status", bearer)).toBe(403);
    expect([await status({}, "/health"), await status({}, "/A/health")]).toEqual([200, 200]);
    expect(await status({}, "/v1/kv/health")).toBe(403);
  });

  it("/health passes under any host name only below the Worker's path", async () => {
    const { ask } = workerUnder({}, "/db");
    const status = async (path: string) => (await ask(`http://raft.lan:8787${path}`, unmarked, "GET")).status;
    expect([await status("/db/health"), await status("/health")]).toEqual([200, 403]);
  });

  it.each(["RAFT_TOKEN", "RAFT_SECRET"])("%s passes under any host name of groups", async (name) => {
    const { groups } = new Stage({ settings: { [name]: "s3cret" }, authorize: () => false });
    const codeFor = async (credential: string) => {
      const headers = { ...unmarked, authorization: `Bearer ${credential}` };
      const reply = await groups.fetch(new Request("http://raft.lan:8787/g/room/health", { headers }));
      return (await reply.json<{ code: string }>()).code;
    };
    // `authorize` refuses a request that has passed, so no member starts.
    expect([await codeFor("wrong"), await codeFor("s3cret")]).toEqual(["cross-site", "forbidden"]);
  });

  it("the host name is not checked for clients that are not browsers", async () => {
    const { ask } = workerUnder({});
    for (const headers of [{}, { "accept-language": "*" }, { ...unmarked, "sec-fetch-mode": "cors" }]) {
      expect((await ask("http://anything.example/A/status", headers)).status).toBe(200);
    }
  });
});

it("the Worker strips browser headers from a checked request before forwarding it to an external node", async () => {
  const fetching = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("done"));
  const { ask } = workerUnder(MIXED);
  const headers = {
    origin: "http://127.0.0.1:8787",
    "sec-fetch-site": "same-origin",
    "accept-language": "en",
  };
  const reply = await ask("http://127.0.0.1:8787/C/v1/kv/x", headers, "PUT");
  expect([reply.status, await reply.text()]).toEqual([200, "done"]);
  const [url, passedOn] = fetching.mock.calls[0] as [string, Request];
  fetching.mockRestore();
  expect(url).toBe("https://c.example/raft/v1/kv/x");
  const seen = ["origin", "sec-fetch-site", "sec-fetch-mode", "accept-language"];
  expect(seen.map((name) => passedOn.headers.get(name))).toEqual([null, null, "cors", "en"]);
});

it("an external node learns the limit that `authorize` set, also for a browser's request", async () => {
  const fetching = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("done"));
  for (const headers of [{}, { "sec-fetch-site": "same-origin" }])
    await workerUnder(MIXED).ask("http://127.0.0.1:8787/C/v1/backup", headers, "GET");
  const grants = fetching.mock.calls.map(([, passedOn]) => (passedOn as Request).headers.get(GRANT_HEADER));
  fetching.mockRestore();
  expect(grants).toEqual(["methods", "methods"]);
});
