import { describe, expect, expectTypeOf, test } from "vitest";
import { FULL_ACCESS } from "../../../../shared/http/access/access.ts";
import type { Permission } from "../../../../shared/http/access/permissions.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import { webHost } from "../../../../shared/http/host.ts";
import type { parseBatch } from "../../../../shared/http/kv/batch.ts";
import type { keyIn } from "../../../../shared/http/kv/key-path.ts";
import { Pacer } from "../../../../shared/http/pacer.ts";
import { routeTable } from "../../../../shared/http/routes.ts";
import { isRouteSegment } from "../../../../shared/protocol/ids.ts";
import { UNKNOWN_SESSION } from "../consul/support.ts";
import { EMPTY_STORE, FACES, fakeNode } from "../support.ts";

const secretOf = (name: string) => name.repeat(25);
const TOKENS = { admin: "all", app: "write:app/", reader: "read:*", writer: "write:*" };
const OPTIONS: HandlerOptions = {
  secret: secretOf("peer"),
  token: Object.entries(TOKENS)
    .map(([name, permissions]) => `${name} ${secretOf(name)} ${permissions}`)
    .join("\n"),
  acceptText: (text) => new TextEncoder().encode(text),
};

/** For each permission: a token that lacks it, and the status of the refusal. */
const LACKING: Record<Exclude<Permission, "public">, readonly [token: string, status: number]> = {
  "any-token": ["unknown", 401],
  "named-keys": ["app", 403],
  "own-session": ["writer", 403],
  "create-sessions": ["reader", 403],
  "read-all": ["app", 403],
  all: ["writer", 403],
  peer: ["admin", 401],
};

/** Request bodies by route. Each route that takes keys in its body needs a valid body here, with the key "private". */
const BODIES: Record<string, unknown> = {
  "POST /command": { cmd: "SET private=1" },
  "POST /client": { cmd: "GET private" },
  "POST /client_command": { cmd: "DEL private" },
  "POST /v1/kv": { ops: [{ delete: "app/a" }, { delete: "private" }] },
  "PUT /v1/txn": [{ KV: { Verb: "set", Key: "private" } }],
};

/** Query strings by route. Each route that takes a key in its query needs an entry here, with the key "private". */
const QUERIES: Record<string, string> = {
  "/v1/txn": "?stale",
  "/v1/observe/key": "?key=private",
};

/**
 * The routes that are public or accept any token. The test fails until a new such route is added here, so that it gets
 * reviewed.
 */
const OPEN: Partial<Record<Permission, readonly string[]>> = {
  public: ["/health", "/metrics"],
  "any-token": [
    "/status",
    "/v1/session/info/ID",
    "/v1/session/list",
    "/v1/session/node/NODE",
    "/v1/agent/self",
    "/v1/status/leader",
    "/v1/status/peers",
    "/v1/members",
    "/v1/locks",
    "/v1/observe",
    "/v1/observe/list",
    "/v1/observe/locks",
    "/v1/observe/sessions",
  ],
};

/** A fake store in which every session belongs to the admin. */
const STORE = Object.create(EMPTY_STORE, {
  sessions: { value: new Map([[UNKNOWN_SESSION, { owner: "" }]]) },
  readTransaction: { value: unreachable },
});

function unreachable(): never {
  throw new Error("a refused request must not get this far");
}

/** Creates a fake node that includes the optional methods, so that all routes exist. */
function fullNode() {
  return fakeNode({ backup: unreachable, members: unreachable, renew: unreachable });
}

function tableOf(store: typeof EMPTY_STORE | null) {
  const context = { node: fullNode(), host: webHost, pacer: new Pacer() };
  return routeTable({ ...context, onPeerRequest: unreachable, accessOf: () => FULL_ACCESS }, store, OPTIONS);
}

// Run against both HTTP front ends: one uses itty-router, and the other uses the fast path and routing shortcuts if it can.
describe.each(FACES)("route permissions over %s", (_, open) => {
  test.each([
    ["the key-value store", STORE],
    ["another state machine", null],
  ])(
    "on a node with %s, every route rejects a caller that lacks the required permission",
    async (_name, store) => {
      const node = fullNode();
      const face = await open(node, store, OPTIONS);
      try {
        for (const { methods, path, permission } of tableOf(store)) {
          if (permission === "public") continue;
          const [token, status] = LACKING[permission];
          const url = path.replace("/ID", `/${UNKNOWN_SESSION}`).replace(/\/(KEY|NODE|:\w+\+?)/g, "/private");
          for (const method of methods) {
            const name = `${method} ${path}`;
            const body = name in BODIES ? JSON.stringify(BODIES[name]) : null;
            const headers = { authorization: `Bearer ${secretOf(token)}` };
            const target = url + (QUERIES[path] ?? "");
            expect((await face.call(method, target, body, headers)).status, name).toBe(status);
            expect((await face.call(method, target, body)).status, `${name} without a token`).toBe(401);
          }
        }
        expect(node.asked).toEqual([]);
      } finally {
        await face.close();
      }
    },
  );
});

test.each(Object.entries(OPEN))("only the expected routes have the access level `%s`", (open, paths) => {
  const rows = tableOf(STORE).filter(({ permission }) => permission === open);
  expect(rows.map(({ path }) => path).sort()).toEqual([...paths].sort());
});

test.each([
  ["/v1/members/:id", "all", STORE],
  ["/v1/operator/raft/transfer-leader", "all", STORE],
  ["/v1/backup", "read-all", STORE],
  ["/command", "all", null],
])("%s needs the permission `%s`", (path, permission, store) => {
  expect(tableOf(store).find((row) => row.path === path)).toMatchObject({ permission });
});

test("the first path segment of every route is reserved, so that it cannot be used as a node id", () => {
  for (const { path } of tableOf(STORE)) expect(isRouteSegment(path.split("/")[1]!), path).toBe(true);
});

test("a route that uses a request's keys before the permission check does not compile", () => {
  expectTypeOf<ReturnType<typeof keyIn>>().not.toExtend<string>();
  expectTypeOf<ReturnType<typeof parseBatch>>().not.toHaveProperty("operations");
});
