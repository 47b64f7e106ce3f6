import { afterEach, describe, expect, test } from "vitest";
import type { HandlerOptions } from "../../../shared/http/handler-options.ts";
import { expositionText } from "../../../shared/http/observe/metrics-route.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import type { Face, Reply } from "./support.ts";
import { FACES, fakeNode, STATUS } from "./support.ts";

describe.each(FACES)("routes over %s", (_name, open) => {
  let face: Face | undefined;
  afterEach(async () => {
    await face?.close();
    face = undefined;
  });

  async function call(
    method: string,
    path: string,
    { node = fakeNode(), body, options }: { node?: NodeApi; body?: BodyInit; options?: HandlerOptions } = {},
  ): Promise<Reply> {
    face = await open(node, undefined, options);
    return await face.call(method, path, body);
  }

  describe("GET /status", () => {
    test("/status begins with node, state, term, leader, log and commitIndex, in the lab assignment's order", async () => {
      const reply = await call("GET", "/status");
      expect(reply.status).toBe(200);
      expect(reply.text).toMatch(
        /^\{"node":"A","state":"Leader","term":3,"leader":"A","log":\[\{"term":3,"cmd":"SET x=5"\},\{"term":4,"cmd":"SET y=10"\}\],"commitIndex":1,/,
      );
      expect(Object.keys(JSON.parse(reply.text))).toEqual([
        ...["node", "state", "term", "leader", "log", "commitIndex", "logStart", "raft"],
      ]);
    });

    test("/status shows an unknown leader as null, and commitIndex -1 for an empty log", async () => {
      const status = () => ({
        ...STATUS,
        state: "Follower" as const,
        leader: null,
        log: [],
        commitIndex: -1,
      });
      const reply = await call("GET", "/status", { node: fakeNode({ status }) });
      expect(JSON.parse(reply.text)).toMatchObject({ leader: null, log: [], commitIndex: -1 });
    });

    test("each log entry in /status has exactly term and cmd, in that order", async () => {
      const line = { ordinal: 9, cmd: "SET x=5", term: 3, more: true };
      const reply = await call("GET", "/status", {
        node: fakeNode({ status: () => ({ ...STATUS, log: [line] }) }),
      });
      expect(reply.text).toContain('"log":[{"term":3,"cmd":"SET x=5"}]');
    });

    test("/status escapes control characters in a command", async () => {
      const log = [{ term: 1, cmd: "SET x=\u001b]0;\u0007\u007f\u009b" }];
      const reply = await call("GET", "/status", { node: fakeNode({ status: () => ({ ...STATUS, log }) }) });
      expect(reply.text).not.toMatch(/\p{Cc}/u);
      expect(JSON.parse(reply.text).log).toEqual(log);
    });

    test.each([
      ["", 100],
      ["?log=5", 5],
      ["?log=0", 0],
      ["?log=all", Number.POSITIVE_INFINITY],
      ["?other=1", 100],
    ])("/status%s shows the newest %d commands", async (query, limit) => {
      const asked: number[] = [];
      const status = (logLimit: number) => {
        asked.push(logLimit);
        return STATUS;
      };
      expect((await call("GET", `/status${query}`, { node: fakeNode({ status }) })).status).toBe(200);
      expect(asked).toEqual([limit]);
    });

    test.each(["-3", "", "abc", "1.5", "1e3", "ALL", "+1", "99999999999999999999", "1&log=2", "%ff"])(
      "/status?log=%s gets 400",
      async (text) => {
        const reply = await call("GET", `/status?log=${text}`);
        expect(reply.status).toBe(400);
        expect(JSON.parse(reply.text)).toMatchObject({ code: "bad-parameter", parameter: "log" });
      },
    );
  });

  describe("GET /v1/status", () => {
    const addresses = () => ({
      leader: "http://10.0.0.2:8001",
      peers: ["http://10.0.0.1:8000/", "http://10.0.0.2:8001", "https://raft.example/C", "http://[::1]:8002"],
    });

    test("/v1/status/leader returns the leader's address without the scheme", async () => {
      const reply = await call("GET", "/v1/status/leader", { node: fakeNode({ addresses }) });
      expect(reply.text).toBe('"10.0.0.2:8001"');
    });

    test("/v1/status/leader returns an empty string if no leader is known", async () => {
      expect((await call("GET", "/v1/status/leader")).text).toBe('""');
    });

    test("/v1/status/peers keeps the path prefix of an address", async () => {
      const reply = await call("GET", "/v1/status/peers", { node: fakeNode({ addresses }) });
      expect(reply.text).toBe('["10.0.0.1:8000","10.0.0.2:8001","raft.example/C","[::1]:8002"]');
    });
  });

  describe("GET /health", () => {
    test("/health returns 200 for a healthy node", async () => {
      const reply = await call("GET", "/health");
      expect(reply).toMatchObject({ status: 200, text: '{"ok":true,"node":"A"}' });
    });

    test("/health returns 503 and the reason for an unhealthy node", async () => {
      const health = () => ({ healthy: false, reason: "no leader heard for 2.1 s" }) as const;
      const reply = await call("GET", "/health", { node: fakeNode({ health }) });
      expect(reply.status).toBe(503);
      expect(JSON.parse(reply.text)).toMatchObject({
        ...{ ok: false, node: "A", code: "unhealthy", reason: "no leader heard for 2.1 s" },
      });
    });
  });

  test("GET /metrics is Prometheus text", async () => {
    const metrics = () =>
      [
        { name: "commands_total", help: "Commands applied.", type: "counter", value: 12 },
        { name: "term", help: "Current term.", type: "gauge", value: 3 },
      ] as const;
    const reply = await call("GET", "/metrics", { node: fakeNode({ metrics }) });
    expect(reply.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8");
    expect(reply.text).toBe(
      [
        ...["# HELP raft_lite_commands_total Commands applied.", "# TYPE raft_lite_commands_total counter"],
        ...["raft_lite_commands_total 12", "# HELP raft_lite_term Current term."],
        ...["# TYPE raft_lite_term gauge", "raft_lite_term 3"],
        ...["# HELP raft_lite_sessions Active sessions.", "# TYPE raft_lite_sessions gauge"],
        ...["raft_lite_sessions 0", "# HELP raft_lite_locks Keys locked by a session."],
        ...["# TYPE raft_lite_locks gauge", "raft_lite_locks 0", ""],
      ].join("\n"),
    );
  });

  describe("peer routes", () => {
    test("POST /raft passes the body to the node unchanged, and reports the calling peer", async () => {
      const node = fakeNode();
      const peers: [string, string][] = [];
      const onPeerRequest = (request: Request, peer: string) =>
        void peers.push([new URL(request.url).pathname, peer]);
      const reply = await call("POST", "/raft", {
        node,
        body: '{"clusterId":null,"ä":1}',
        options: { onPeerRequest },
      });
      expect(reply).toMatchObject({ status: 200, text: '{"messages":[]}' });
      expect(reply.headers.get("content-type")).toBe("application/json");
      expect(node.asked).toEqual([{ what: "exchange", body: '{"clusterId":null,"ä":1}' }]);
      expect(peers).toEqual([["/raft", "B"]]);
    });

    test.each([
      ["/requestVote", "RequestVote"],
      ["/request_vote", "RequestVote"],
      ["/appendEntries", "AppendEntries"],
      ["/append_entries", "AppendEntries"],
      ["/timeoutNow", "TimeoutNow"],
      ["/timeout_now", "TimeoutNow"],
    ])("POST %s is passed to the node as a single %s message", async (path, type) => {
      const node = fakeNode();
      expect(await call("POST", path, { node, body: '{"term":1}' })).toMatchObject({
        status: 200,
        text: '{"term":3}',
      });
      expect(node.asked).toEqual([{ what: "single", type, body: '{"term":1}' }]);
    });

    test("POST /raft returns the node's rejection unchanged, and reports no peer", async () => {
      const refusal = { status: 403, body: '{"code":"foreign-cluster"}', peer: null };
      const peers: string[] = [];
      const reply = await call("POST", "/raft", {
        node: fakeNode({ exchange: async () => refusal }),
        body: "{}",
        options: { onPeerRequest: (_request, peer) => void peers.push(peer) },
      });
      expect(reply).toMatchObject({ status: 403, text: refusal.body });
      expect(reply.headers.get("content-type")).toBe("application/problem+json");
      expect(peers).toEqual([]);
    });

    test("POST /raft passes an empty body to the node for validation", async () => {
      const node = fakeNode();
      await call("POST", "/raft", { node });
      expect(node.asked).toEqual([{ what: "exchange", body: "" }]);
    });

    test("POST /raft rejects a body that is not UTF-8 before it reaches the node", async () => {
      const node = fakeNode();
      const reply = await call("POST", "/raft", { node, body: new Uint8Array([0xff, 0xfe]) });
      expect(reply.status).toBe(400);
      expect(node.asked).toEqual([]);
    });

    test.each(["/installSnapshot", "/install_snapshot"])("POST %s is refused", async (path) => {
      const reply = await call("POST", path, { body: "{}" });
      expect(reply.status).toBe(501);
      expect(JSON.parse(reply.text)).toMatchObject({
        ok: false,
        code: "snapshots-not-supported",
        outcome: "none",
      });
    });
  });

  describe("a request that matches no route", () => {
    test.each([
      "/",
      "/nope",
      "/statusx",
      "/status/x",
      "/Status",
      "/v1/kvx",
      "/v1",
      "/command/../nope",
      "//",
      "/chaos/stop",
    ])("GET %s gets 404 with the list of routes", async (path) => {
      const reply = await call("GET", path);
      expect(reply.status).toBe(404);
      expect(reply.headers.get("content-type")).toBe("application/problem+json");
      const body = JSON.parse(reply.text);
      expect(body).toMatchObject({ ok: false, code: "unknown-route" });
      expect(body.routes).toContain("GET /status");
      expect(body.routes).toContain("POST /command");
      expect(body.routes).not.toContain("HEAD /status");
    });

    test.each([
      ["PUT", "/command", "POST, OPTIONS"],
      ["GET", "/command", "POST, OPTIONS"],
      ["GET", "/client", "POST, OPTIONS"],
      ["HEAD", "/command", "POST, OPTIONS"],
      ["POST", "/status", "GET, HEAD, OPTIONS"],
      ["DELETE", "/status/", "GET, HEAD, OPTIONS"],
      ["PATCH", "/v1/status/leader", "GET, HEAD, OPTIONS"],
      ["GET", "/raft", "POST, OPTIONS"],
      ["GET", "/installSnapshot", "POST, OPTIONS"],
    ])("%s %s gets 405 with an Allow header", async (method, path, allow) => {
      const reply = await call(method, path);
      expect(reply.status).toBe(405);
      expect(reply.headers.get("allow")).toBe(allow);
      if (method === "HEAD") return;
      expect(JSON.parse(reply.text)).toMatchObject({
        ok: false,
        code: "method-not-allowed",
        allow: allow.split(", "),
      });
    });

    test("OPTIONS lists a route's methods in the Allow header", async () => {
      const reply = await call("OPTIONS", "/status");
      expect(reply).toMatchObject({ status: 204, text: "" });
      expect(reply.headers.get("allow")).toBe("GET, HEAD, OPTIONS");
    });

    test("OPTIONS on an unknown route gets 404", async () => {
      expect((await call("OPTIONS", "/nope")).status).toBe(404);
    });

    test.each(["/%zz", "/%", "/status%f", "/v1/kv/%ff", "/%E0%A4%A"])(
      "the malformed percent-encoding in %s gets 400",
      async (path) => {
        const reply = await call("GET", path);
        expect(reply.status).toBe(400);
        expect(JSON.parse(reply.text)).toMatchObject({ ok: false, code: "bad-path" });
      },
    );
  });

  test.each(["/status", "/health", "/metrics", "/v1/status/leader"])(
    "HEAD %s is GET without the body",
    async (path) => {
      const reply = await call("HEAD", path);
      expect(reply.status).toBe(200);
      expect(reply.headers.get("content-type")).not.toBeNull();
    },
  );

  test("a route that throws returns 500 without revealing the error", async () => {
    const heard: unknown[] = [];
    const error = new Error("inner workings");
    const status = () => {
      throw error;
    };
    const reply = await call("GET", "/status", {
      node: fakeNode({ status }),
      options: { onError: (unforeseen) => heard.push(unforeseen) },
    });
    expect(reply.status).toBe(500);
    expect(JSON.parse(reply.text)).toMatchObject({ ok: false, code: "internal" });
    expect(reply.text).not.toContain("inner");
    expect(heard).toEqual([error]);
  });
});

test("the metrics text escapes help strings, and formats Infinity, NaN and other floats", () => {
  const metric = { name: "m", help: "a\\b\nc", type: "gauge" } as const;
  const text = expositionText(
    [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, Number.NaN, 1.5, 1e21].map((value) => ({
      ...metric,
      value,
    })),
  );
  expect(text).toContain("# HELP raft_lite_m a\\\\b\\nc\n");
  expect(text.match(/^raft_lite_m .*$/gm)).toEqual([
    ...["raft_lite_m +Inf", "raft_lite_m -Inf", "raft_lite_m NaN", "raft_lite_m 1.5", "raft_lite_m 1e+21"],
  ]);
});
