import { describe, expect, it, vi } from "vitest";
import { socketProtocols } from "../../../shared/client/object/socket.ts";
import { CLIENT_BODY_LIMIT_BYTES } from "../../../shared/http/limits.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { REAUTHORIZE_CODE, TYPED_VALUE_TYPE } from "../../../shared/protocol/object-calls.ts";
import { stateFromText, stateToText } from "../../../shared/util/state-text.ts";
import type { AuthorizeGroup } from "../../../worker/groups/group-front.ts";
import { WATCH_HEADER } from "../../../worker/http/headers.ts";
import { until } from "../../support/until.ts";
import { ORIGIN } from "../support/cluster.ts";
import { problemOf, Stage } from "../support/stage.ts";

/** Describes a value exactly, in a text that no encoding of a result can change. */
const describeValue = (value: unknown): string => [...stateToText([value])].join("");

const machine = defineObject({
  remote: true,
  initial: () => ({}),
  schemas: {
    shout: {
      "~standard": { version: 1, vendor: "test", validate: (value: unknown) => ({ value: `${value}!` }) },
    },
  },
  commands: { command: (_, value: unknown) => describeValue(value) },
  reads: { read: (_, value: unknown) => describeValue(value), shout: (_, text: string) => text },
});

const TYPED = { "content-type": TYPED_VALUE_TYPE };
const UPGRADE = { upgrade: "websocket" };
const ANN = '{"who":"ann"}';
const BOB = '{"who":"bob"}';

function open(authorize: AuthorizeGroup) {
  const stage = new Stage({ machine, authorize });
  const post = (route: string, body: BodyInit, headers: Record<string, string> = {}) =>
    stage.ask(`/g/room/v1/object/${route}`, { method: "POST", body, headers });
  const upgrade = (query: string) =>
    stage.groups.fetch(new Request(`${ORIGIN}/g/room/v1/object/read?${query}`, { headers: UPGRADE }));
  return { stage, post, upgrade };
}

const onlyAnn: AuthorizeGroup = async (_request, _name, _method, argument) =>
  ((await argument()) as { who?: unknown } | undefined)?.who === "ann";

describe("access to a group's methods and sockets", () => {
  const [admin, writer] = ["admin-".repeat(5), "writer-".repeat(5)];
  const settings = { RAFT_TOKEN: `admin ${admin} all\nwriter ${writer} write:*` };

  it("a call needs a token with all permissions, even if `authorize` allows it", async () => {
    for (const options of [{}, { authorize: () => true }]) {
      const stage = new Stage({ machine, settings, ...options });
      for (const route of ["v1/object/command?", "v1/object/read?", "B/v1/object/read?watch=&"]) {
        const post = (query: string) => stage.ask(`/g/room/${route}${query}`, { method: "POST" });
        expect(problemOf(await post(""))).toBe("401 unauthorized");
        expect(problemOf(await post(`token=${writer}`))).toBe("403 forbidden");
      }
      expect(stage.calls).toEqual([]);
    }
  });

  it("a socket needs a token and an allowed origin, and can watch only a read", async () => {
    const stage = new Stage({ machine, settings });
    const statusOf = async (route: string, token?: string, more = {}) => {
      const headers = { ...UPGRADE, "sec-websocket-protocol": socketProtocols(token).join(), ...more };
      const { status, webSocket } = await stage.groups.fetch(
        new Request(`${ORIGIN}/g/room/v1/${route}`, { headers }),
      );
      webSocket?.accept();
      webSocket?.close();
      return status;
    };
    for (const route of ["object/read", "changes"]) {
      expect([await statusOf(route), await statusOf(route, "wrong")]).toEqual([401, 401]);
      expect(await statusOf(`${route}?token=${admin}`, admin, { origin: "https://other.example" })).toBe(403);
    }
    expect(await statusOf("object/read", writer)).toBe(403);
    for (const route of ["object/command", "object/toString"]) expect(await statusOf(route, admin)).toBe(404);
    expect(stage.calls).toEqual([]);
    expect(await statusOf("object/read", admin)).toBe(101);
  });

  it("no method is served without `remote`", async () => {
    const stage = new Stage({
      machine: defineObject({ initial: () => ({}), commands: {}, reads: { read: () => 1 } }),
    });
    for (const init of [{ method: "POST" }, { headers: UPGRADE }])
      expect((await stage.ask("/g/room/v1/object/read", init)).status).toBe(404);
    expect(stage.calls).toEqual([]);
  });

  it("`authorize` gets the group and the method that will run", async () => {
    const { post } = open((_, name, method) => name === "room" && method === "read");
    expect((await post("%72ead", ANN)).status).toBe(200);
    for (const route of ["command", "%63ommand", "command?method=read", "read/../command", "shout?watch="])
      expect(problemOf(await post(route, ANN)), route).toBe("403 forbidden");
  });

  it("a client cannot choose the watched read by the internal header or route", async () => {
    const { stage } = open((_request, _name, method) => method !== "shout" && "all");
    const headers = { ...UPGRADE, [WATCH_HEADER]: '["shout","private",true]' };
    for (const route of ["raft/watch", "A/raft/watch"])
      expect((await stage.ask(`/g/room/${route}`, { headers })).status).toBe(403);
    for (const route of ["v1/object/read", "v1/changes"]) {
      const socket = (await stage.groups.fetch(new Request(`${ORIGIN}/g/room/${route}`, { headers })))
        .webSocket!;
      const first = new Promise((resolve) => socket.addEventListener("message", ({ data }) => resolve(data)));
      socket.accept();
      expect(await first).not.toContain("private");
      socket.close();
    }
  });
});

describe("the result of `authorize`", () => {
  it.each([401, 302, 500])("a Response with status %i refuses every route with 403", async (status) => {
    const { stage, post, upgrade } = open(async () => new Response("sign in", { status }));
    for (const path of ["/v1/kv/key", "/v1/backup", "/status", "/A/status", "/health", "/v1/changes"])
      expect(problemOf(await stage.ask(`/g/room${path}`))).toBe("403 forbidden");
    expect(problemOf(await stage.ask("/g/room", { method: "DELETE" }))).toBe("403 forbidden");
    expect(problemOf(await post("command", ANN))).toBe("403 forbidden");
    expect((await upgrade("")).status).toBe(403);
    expect(stage.calls).toEqual([]);
  });

  it("a Response that is ok and any other object allow, and a falsy result refuses", async () => {
    const statusOf = async (verdict: unknown) =>
      (await open(() => verdict as boolean).post("read", "")).status;
    for (const verdict of [new Response(null, { status: 204 }), "all", { ok: false }])
      expect(await statusOf(verdict)).toBe(200);
    for (const verdict of [undefined, null, 0, ""]) expect(await statusOf(verdict)).toBe(403);
  });
});

describe("`argument()` of `authorize`", () => {
  it("is what the handler gets, for every spelling, content type and kind of call", async () => {
    let checked = "";
    const { post } = open(async (_request, _name, _method, argument) => {
      checked = describeValue(await argument());
      return true;
    });
    const both = [
      "",
      "null",
      '{"wh\\u006f":"ann"}',
      '{"$$who":"bob"}',
      '{"$bare":{"who":"bob"}}',
      "[1e999,-0]",
    ];
    both.push('{"who":{"$number":"NaN"},"and":[{"$undefined":true}],"not":{"$undefined":true}}');
    both.push('{"at":{"$date":5},"who":{"$number":"NaN"}}', '{"$$__proto__":{"who":"bob"}}', '"\\ud800"');
    const plain = [
      ...both,
      '{"who":"ann","who":"bob"}',
      '{"who":"ann","$$who":"bob"}',
      '{"__proto__":{"who":"bob"}}',
    ];
    const query = `argument=${encodeURIComponent(BOB)}`;
    expect(problemOf(await post(`command?${query}`, ANN))).toBe("400 bad-parameter");
    for (const route of ["command", `read?${query}`])
      for (const type of ["application/json", "text/plain", TYPED_VALUE_TYPE.toUpperCase()])
        for (const body of plain)
          expect((await post(route, body, { "content-type": type })).json(), body).toEqual({
            result: checked,
          });
    for (const route of ["command", "read", `read?watch=&${query}`, "read?watch=old"])
      for (const body of both) {
        const { text } = await post(route, body, { "content-type": `${TYPED_VALUE_TYPE}; charset=utf-16` });
        expect(stateFromText(text), `${route} ${body}`).toEqual({ result: checked });
      }
  });

  it("is a new copy each time, from before the schema, and undefined on other routes", async () => {
    const seen: unknown[] = [];
    const { stage, post } = open(async (_request, _name, _method, argument) => {
      ((await argument()) as string[] | undefined)?.push("bob");
      return seen.push(await argument()) > 0;
    });
    expect((await post("shout", '["ann"]')).json()).toEqual({ result: "ann!" });
    await stage.ask("/g/room/command?argument=1", { method: "POST", body: ANN });
    expect(seen).toEqual([["ann"], undefined]);
  });

  it("is the argument in a socket's URL, which no later message changes", async () => {
    const { post, upgrade } = open(onlyAnn);
    expect((await upgrade(`argument=${BOB}`)).status).toBe(403);
    expect((await upgrade(`argument=${ANN}&%61rgument=${BOB}`)).status).toBe(400);
    expect((await upgrade('argument={"who":"ann","$$who":"bob"}')).status).toBe(400);
    const socket = (await upgrade(`argument=${ANN}`)).webSocket!;
    const messages: unknown[] = [];
    socket.addEventListener("message", ({ data }) => void messages.push(data));
    socket.accept();
    await until("the first result", () => messages.length > 0);
    for (const message of [BOB, `["read",${BOB},true]`]) socket.send(message);
    await post("command", ANN);
    socket.send("ping");
    await until("the pong", () => messages.includes("pong"));
    expect(messages).toEqual([JSON.stringify({ result: `[${ANN}]` }), "pong"]);
    socket.close();
  });

  it("rejects for a bad body, which reaches no member even if `authorize` catches and allows", async () => {
    const lenient: AuthorizeGroup = (_request, _name, _method, argument) =>
      argument().then(Boolean, () => true);
    const large = `"${"x".repeat(CLIENT_BODY_LIMIT_BYTES)}"`;
    for (const authorize of [onlyAnn, lenient]) {
      const { stage, post } = open(authorize);
      expect(problemOf(await post("command", '{"who":"ann","$$who":"bob"}', TYPED))).toBe("400 bad-argument");
      expect((await post("command", "{")).status).toBe(400);
      expect(problemOf(await post("command", new Uint8Array([255])))).toBe("400 bad-encoding");
      expect(problemOf(await post("command", large))).toBe("413 body-too-large");
      const announced = { "content-length": String(large.length) };
      expect(problemOf(await post("command", large, announced))).toBe("413 body-too-large");
      expect(stage.calls).toEqual([]);
    }
  });

  it("does not tell a refused caller whether a method exists", async () => {
    const { post } = open(onlyAnn);
    expect(problemOf(await post("missing", BOB))).toBe("403 forbidden");
    expect(problemOf(await post("missing", ANN))).toBe("404 unknown-method");
  });
});

describe("an `authorize` that reads the body", () => {
  const isAnn = async (request: { text(): Promise<string> }) => (await request.text()) === ANN;

  it.each<[string, AuthorizeGroup]>([
    ["from a clone", (request) => isAnn(request.clone())],
    ["from the request itself", (request) => isAnn(request)],
    ["before `argument()`", async (...asked) => (await isAnn(asked[0])) && (await onlyAnn(...asked))],
    ["after `argument()`", async (...asked) => (await onlyAnn(...asked)) && (await isAnn(asked[0].clone()))],
  ])("%s leaves the argument to the handler", async (_, authorize) => {
    const { post } = open(authorize);
    expect((await post("read", ANN)).json()).toEqual({ result: `[${ANN}]` });
    expect(problemOf(await post("read", BOB))).toBe("403 forbidden");
  });

  it("gets the very request that the Worker passed to `fetch`", async () => {
    const request = new Request(`${ORIGIN}/g/room/v1/object/read`, { method: "POST", body: ANN });
    expect((await open((given) => given === request).stage.groups.fetch(request)).status).toBe(200);
  });
});

const room = defineObject({
  remote: true,
  initial: () => ({ last: "" }),
  commands: {
    say(state, text: string) {
      state.last = text;
    },
    count: (state) => BigInt(state.last),
  },
  reads: { last: (state) => state.last, number: (state) => BigInt(state.last) },
});

it.each([
  ["closes", () => true, [REAUTHORIZE_CODE]],
  ["keeps", undefined, [expect.stringContaining("late")]],
])("a result %s a socket that is a minute old, depending on `authorize`", async (_, authorize, expected) => {
  const stage = new Stage({ machine: room, authorize });
  const url = `${ORIGIN}/g/room/v1/object/last?argument=`;
  const socket = (await stage.groups.fetch(new Request(url, { headers: UPGRADE }))).webSocket!;
  const heard: unknown[] = [];
  socket.addEventListener("message", ({ data }) => void heard.push(data));
  socket.addEventListener("close", ({ code }) => void heard.push(code));
  socket.accept();
  await stage.groups.getByName("room").say("early");
  await until("the second result arrives", () => heard.length === 2);
  const now = Date.now;
  const clock = vi.spyOn(Date, "now").mockImplementation(() => now() + 60_000);
  try {
    await stage.groups.getByName("room").say("late");
    await until("the socket reacts", () => heard.length === 3);
  } finally {
    clock.mockRestore();
  }
  expect(heard.slice(2)).toEqual(expected);
});

it("a group's callers do not get the text of an exception, and its log does", async () => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  const stage = new Stage({ machine: room });
  const handle = stage.groups.getByName("room");
  await handle.say("private");
  for (const method of ["count", "number"] as const) {
    await expect(handle[method]()).rejects.toThrow(/^unexpected error; see the node's log/);
    const { text } = await stage.ask(`/g/room/v1/object/${method}`, { method: "POST" });
    expect(text).toContain("see the node's log");
    expect(text).not.toContain("private");
  }
  for (const read of [
    () => handle.number(),
    () => stage.ask("/g/room/v1/object/number", { method: "POST" }),
  ]) {
    logged.mockClear();
    await read().catch(() => undefined);
    expect(logged.mock.calls.join()).toContain("Cannot convert private");
  }
  logged.mockRestore();
});
