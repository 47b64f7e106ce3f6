import { afterEach, describe, expect, test } from "vitest";
import type { PageRefusal } from "../../../../shared/http/browser/page-rules.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import type { Face } from "../support.ts";
import { EMPTY_STORE, FACES, fakeNode } from "../support.ts";

/** Tests browser requests to a node: a refused request is not executed, and an allowed page can read the response. */

const HOST = { host: "127.0.0.1:8000" };
const EVIL = { ...HOST, origin: "http://evil.example" };
/** The origin from which another cluster member serves its web page. */
const MEMBER = "http://127.0.0.1:8001";
const REBOUND = [
  { host: "evil.example:8000", "sec-fetch-site": "same-origin" },
  { host: "evil.example:8000", origin: "http://evil.example:8000" },
];
const TOOLS = "https://tools.example";

const ROUTES = [
  ["GET", "/status"],
  ["HEAD", "/v1/kv/x"],
  ["GET", "/v1/kv/x"],
  ["PUT", "/v1/kv/x"],
  ["DELETE", "/v1/kv/x"],
  ["POST", "/v1/kv"],
  ["POST", "/command"],
  ["POST", "/raft"],
  ["POST", "/requestVote"],
  ["GET", "/health"],
  ["GET", "/own"],
  ["GET", "/nowhere"],
  ["OPTIONS", "/command"],
] as const;

const faces: Face[] = [];
afterEach(async () => {
  for (const face of faces.splice(0)) await face.close();
});

describe.each(FACES)("%s", (_name, openFace) => {
  const node = () => {
    const result = { ok: true, results: [{ ok: true, ModifyIndex: 7 }] };
    const outcome = { index: 7, ordinal: 0, term: 3, leader: "A", result };
    const fake = fakeNode({
      execute: async (schema, bytes, options) => {
        fake.asked.push({ what: "execute", schema, cmd: new TextDecoder().decode(bytes), options });
        return outcome;
      },
      memberUrls: () => ["http://127.0.0.1:8000", MEMBER],
      addresses: () => {
        throw new Error("this wakes a quiet cluster");
      },
    });
    return fake;
  };

  async function open(options?: HandlerOptions) {
    const asked = node();
    const face = await openFace(asked, EMPTY_STORE, options);
    faces.push(face);
    return { face, asked: asked.asked };
  }

  const bodyOf = (method: string) => (method === "PUT" || method === "POST" ? '{"cmd":"SET x=5"}' : null);

  test.each(ROUTES)("%s %s is refused to a page of another site", async (method, path) => {
    const own: string[] = [];
    const fetch = (request: Request) => {
      own.push(request.url);
      return undefined;
    };
    const { face, asked } = await open({ fetch });
    for (const headers of [
      EVIL,
      { ...EVIL, "access-control-request-method": "POST" },
      { ...HOST, "sec-fetch-site": "cross-site" },
      // Probes pass under any host name.
      ...(path === "/health" ? [{ ...EVIL, host: "raft.example" }] : REBOUND),
    ]) {
      const reply = await face.call(method, path, bodyOf(method), headers);
      expect(reply.status).toBe(403);
      expect([...reply.headers.keys()].filter((name) => name.startsWith("access-control"))).toEqual([]);
      if (method !== "HEAD") expect(JSON.parse(reply.text)).toMatchObject({ ok: false, code: "cross-site" });
    }
    expect([asked, own]).toEqual([[], []]);
  });

  test.each([MEMBER, TOOLS])(
    "a page at %s passes the CORS preflight and can read responses",
    async (origin) => {
      const { face, asked } = await open({ pages: { allowOrigins: [TOOLS] }, token: "t0ken" });
      const headers = { ...HOST, origin, "sec-fetch-site": "cross-site" };
      const preflight = await face.call("OPTIONS", "/v1/kv/x", null, {
        ...headers,
        "access-control-request-method": "PUT",
        "access-control-request-headers": "authorization,raft-forward",
      });
      expect([preflight.status, preflight.text]).toEqual([204, ""]);
      expect(Object.fromEntries(preflight.headers)).toMatchObject({
        "access-control-allow-origin": origin,
        "access-control-allow-methods": "PUT",
        "access-control-allow-headers": "authorization,raft-forward",
        vary: "origin",
      });
      const authorization = "Bearer t0ken";
      for (const [method, path, sent, status] of [
        ["PUT", "/v1/kv/x", { authorization }, 200],
        ["GET", "/v1/kv/x", { authorization }, 404],
        ["GET", "/status", { authorization }, 200],
        ["GET", "/nowhere", { authorization }, 404],
        ["GET", "/status", {}, 401],
      ] as const) {
        const reply = await face.call(method, path, bodyOf(method), { ...headers, ...sent });
        expect(reply.status).toBe(status);
        expect(Object.fromEntries(reply.headers)).toMatchObject({
          "access-control-allow-origin": origin,
          "access-control-expose-headers": "*",
          "content-type": expect.stringMatching(/json|text/),
        });
      }
      expect(asked).toHaveLength(2);
    },
  );

  test("responses of custom routes get CORS headers too", async () => {
    const { face } = await open({ fetch: () => Response.json({ own: true }, { status: 201 }) });
    const reply = await face.call("GET", "/own", null, { ...HOST, origin: MEMBER });
    expect([reply.status, JSON.parse(reply.text)]).toEqual([201, { own: true }]);
    expect(reply.headers.get("access-control-allow-origin")).toBe(MEMBER);
    expect(reply.headers.get("content-type")).toBe("application/json");
  });

  test("a host name is accepted once it is configured", async () => {
    const { face } = await open({ pages: { hostNames: ["raft.example"] } });
    const headers = { host: "raft.example", origin: "http://raft.example" };
    expect((await face.call("PUT", "/v1/kv/x", "5", headers)).status).toBe(200);
  });

  test("a token passes under any host name, but not from another site", async () => {
    const token = "t".repeat(32);
    const { face } = await open({ token });
    const put = async (headers: object) =>
      (
        await face.call("PUT", "/v1/kv/x", "5", {
          ...REBOUND[1],
          authorization: `Bearer ${token}`,
          ...headers,
        })
      ).status;
    expect(await put({})).toBe(200);
    expect(await put({ authorization: "Bearer wrong" })).toBe(403);
    expect(await put({ origin: TOOLS.replace("tools", "other") })).toBe(403);
  });

  test("a program's own route for another method at /health stays closed to a rebound page", async () => {
    const { face } = await open({ fetch: () => new Response("private") });
    expect((await face.call("GET", "/health", null, REBOUND[0])).status).toBe(200);
    expect((await face.call("POST", "/health", "", REBOUND[0])).status).toBe(403);
  });

  test("the peer routes reject all browser requests", async () => {
    const { face, asked } = await open();
    for (const headers of [
      { ...HOST, origin: MEMBER },
      { ...HOST, "sec-fetch-site": "same-origin" },
    ]) {
      const reply = await face.call("POST", "/raft", "{}", headers);
      expect([reply.status, JSON.parse(reply.text).code]).toEqual([403, "raft-routes-closed"]);
    }
    expect(asked).toEqual([]);
  });

  test("non-browser clients are served under any host name, without CORS headers", async () => {
    const { face } = await open();
    for (const headers of [{}, HOST, { host: "anything.example" }]) {
      const reply = await face.call("PUT", "/v1/kv/x", "5", headers);
      expect([reply.status, reply.text]).toEqual([200, "true"]);
      expect(reply.headers.has("vary")).toBe(false);
      expect((await face.call("OPTIONS", "/command", null, headers)).headers.get("allow")).toBe(
        "POST, OPTIONS",
      );
      expect((await face.call("POST", "/raft", "{}", headers)).status).toBe(200);
    }
  });

  test("every refused browser request is reported to onRefused", async () => {
    const refusals: PageRefusal[] = [];
    const { face } = await open({ pages: { onRefused: (refusal) => refusals.push(refusal) } });
    await face.call("POST", "/command", '{"cmd":"SET x=5"}', EVIL);
    await face.call("GET", "/status", null, HOST);
    expect(refusals).toEqual([
      { site: "http://evil.example", message: expect.stringContaining("--allow-origin http://evil.example") },
    ]);
  });
});
