import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { connect } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { startNode } from "../../../../ec2-node/start-node.ts";
import { followed, parseSecrets, parseTokens } from "../../../../shared/http/access/credentials.ts";
import { timeoutWithCall } from "../../../../shared/protocol/idempotency-key.ts";
import { creationCall, DESTROY_SESSION_JSON } from "../../../../shared/protocol/lock-requests.ts";
import { VERBS } from "../../../../shared/store/commands/transaction.ts";
import { withDirectory } from "../../storage/support.ts";
import { Caller, UNKNOWN_SESSION } from "../consul/support.ts";

const secretOf = (name: string) => name.repeat(20);
const line = (name: string, permissions: string) => `${name} ${secretOf(name)} ${permissions}\n`;
const TOKENS = line("admin", "all") + line("app", "write:app/ read:config/") + line("backup", "read:*");
const PRIVATE = /private|cHJpdmF0Z/;

async function open() {
  const { world, machine } = await Caller.open();
  const file = { text: TOKENS };
  const logged: string[] = [];
  const as = (name: string) =>
    Object.assign(new Caller(world, machine), {
      headers: { "x-consul-token": secretOf(name) },
      options: {
        token: () => file.text,
        onForbidden: (_: string, message: string) => logged.push(message),
        fetch: () => new Response("own"),
      },
    });
  const admin = as("admin");
  const foreign = await admin.session({ Name: "private" });
  await admin.put(`kv/private?acquire=${foreign}`, "private");
  await admin.call("POST", "../command", { cmd: "SET z=private" });
  await admin.put("kv/config/a", "1");
  return { world, admin, app: as("app"), backup: as("backup"), foreign, file, logged };
}

test("a token for app/ cannot read or write other keys through any route", { tags: "long" }, async () => {
  const { world, app, foreign, logged } = await open();
  const own = await app.session();
  const { lastIndex } = world.leader.status.raft;
  const writes = (key: string): Parameters<Caller["call"]>[] => [
    ...["", "?cas=0", "?expire-in=5m", `?acquire=${own}`, `?release=${own}`].map(
      (query): [string, string] => ["PUT", `kv/${key}${query}`],
    ),
    ["DELETE", `kv/${key}`],
    ["DELETE", `kv/${key}?recurse`],
    [
      "POST",
      "kv",
      {
        ops: [
          { put: "app/a", value: "" },
          { put: key, value: "" },
        ],
      },
    ],
    ["POST", "kv", { ops: [{ putExpiring: key, value: "", expireIn: "5m" }] }],
    ["POST", "kv", { ops: [{ delete: key, recurse: true }] }],
    ["POST", "../command", { cmd: `SET ${key}=1` }],
    ["POST", "../client", { cmd: `DEL ${key}` }],
    ["POST", "../client_command", { cmd: `CAS ${key} 1 2` }],
    ["PUT", "txn", [{ KV: { Verb: "set", Key: key } }]],
  ];
  const reads = [
    "kv/private",
    "kv/private?raw&stale",
    "kv/private?index=9",
    "kv/?recurse",
    "kv/?recurse&page-size=1&page-after=app/",
    "kv/app?keys",
    "backup",
    "backup?stale",
    "../own",
  ];
  const refused: Parameters<Caller["call"]>[] = [
    ...[
      "private",
      "app",
      "private/app/a",
      "config/a",
      ".raft-lite/locks/private",
      `.raft-lite/receipts/${foreign}/0`,
      `.raft-lite/receipts/${own}/0`,
    ].flatMap(writes),
    ...reads.map((path): [string, string] => ["GET", path]),
    ...VERBS.map((Verb): [string, string, object] => [
      "PUT",
      "txn",
      [{ KV: { Verb: "get", Key: "app/a" } }, { KV: { Verb, Key: "private", Session: own } }],
    ]),
    ["HEAD", "kv/private"],
    ["POST", "../command", { cmd: "GET private" }],
    ["PUT", `kv/app/a?acquire=${foreign}`],
    ["PUT", `kv/app/a?release=${foreign}`],
    ...["cas", "delete", "delete-cas", "delete-tree", "lock", "unlock"].map(
      (Verb): [string, string, object] => ["PUT", "txn", [{ KV: { Verb, Key: "config/a", Session: own } }]],
    ),
    ["PUT", `session/destroy/${foreign.toUpperCase()}`],
    ["PUT", `session/renew/${foreign}`],
    ["DELETE", "members/A"],
  ];
  for (const request of refused)
    expect((await app.call(...request)).status, JSON.stringify(request)).toBe(403);
  expect(world.leader.status.raft.lastIndex).toBe(lastIndex);
  expect(logged).toHaveLength(refused.length);
  expect(logged[0]).toBe('Permission denied: token app may not write "private"');
  expect(logged.join()).not.toContain(secretOf("app"));
});

test("/status, the web page and the session list hide keys and sessions that a restricted token may not access", async () => {
  const { world, admin, app, foreign } = await open();
  for (const caller of [admin, app]) Object.assign(caller, { machine: world.leader });
  const keys = ["", "pri", "IVA"].map((search) => `observe/list?search=${search}`);
  keys.push("observe/locks", "observe/sessions", "locks");
  for (const path of ["../status?log=all", "observe", ...keys, "session/list", `session/info/${foreign}`]) {
    expect((await admin.get(path)).text, path).toMatch(PRIVATE);
    expect(await app.get(path), path).toMatchObject({
      status: 200,
      text: expect.not.stringMatching(PRIVATE),
    });
  }
  for (const search of ["con", "config/a", "FIG"])
    expect((await app.get(`observe/list?search=${search}`)).body).toMatchObject([{ key: "config/a" }]);
  expect((await app.get("observe/list")).body).toEqual([{ folder: "config/" }]);
});

test("a restricted token has full access to its own keys", async () => {
  const { app, backup } = await open();
  const own = await app.session({ TTL: "10s" });
  expect((await app.put(`kv/app/a?acquire=${own}`, "1")).text).toBe("true");
  expect((await app.txn({ Verb: "get-tree", Key: "config/" }, { Verb: "set", Key: "app/b" })).status).toBe(
    200,
  );
  expect((await app.get("kv/app/?keys")).body).toEqual(["app/a", "app/b"]);
  expect((await app.get("session/list")).body).toMatchObject([{ ID: own }]);
  expect((await app.put(`session/renew/${own}`)).status).toBe(200);
  await app.put(`session/destroy/${own}`);
  expect((await app.get("session/list")).body).toEqual([]);
  expect((await backup.get("../status")).text).toMatch(PRIVATE);
  expect((await backup.put("session/create")).status).toBe(403);
});

test("only a token with all permissions may choose its session's id", async () => {
  const { world, admin, app } = await open();
  const Until = world.leader.node.lastEntryTime + 10_000;
  const Txn = [{ KV: { Verb: "lock", Key: "app/a", Session: UNKNOWN_SESSION } }];
  const Acquire = { Session: UNKNOWN_SESSION, Until, FirstIndex: 1, Queue: "app/queue/", Txn };
  expect(await app.session({ Acquire })).not.toBe(UNKNOWN_SESSION);
  const call = creationCall({ ...Acquire, Until: Until + 1 });
  const keyed = await app.put(`session/create?timeout=${timeoutWithCall(5_000, call)}`);
  expect(keyed.status).toBe(200);
  expect(keyed.text).not.toContain(UNKNOWN_SESSION);
  expect(await admin.session({ Acquire })).toBe(UNKNOWN_SESSION);
});

test("a session belongs to the token that created it, for as long as that token may write", async () => {
  const { world, app, backup: other, file } = await open();
  file.text = line("app", "write:app/") + line("backup", "write:app/");
  const own = await app.session();
  await app.put(`kv/app/a?acquire=${own}`);
  for (const path of [`session/renew/${own}`, `session/destroy/${own}`, `kv/app/a?release=${own}`])
    expect((await other.put(path)).status, path).toBe(403);
  expect((await other.get("session/list")).body).toEqual([]);
  Object.assign(other, {
    machine: world.leader,
    headers: { ...other.headers, "content-type": DESTROY_SESSION_JSON },
  });
  const release = [
    { Verb: "check-session", Key: "app/a", Session: own },
    { Verb: "delete", Key: "app/a" },
  ];
  expect((await other.txn(...release)).status).toBe(403);
  file.text = line("app", "read:app/");
  expect((await app.put(`session/destroy/${own}`)).status).toBe(403);
});

test("a follower that has not heard of a session yet still checks its owner", async () => {
  const { world, admin, app } = await open();
  app.machine.node.cutOff(true);
  const foreign = await Object.assign(admin, { machine: world.leader }).session();
  expect(app.machine.store.sessions.has(foreign)).toBe(false);
  app.machine.node.cutOff(false);
  expect((await app.put(`kv/app/a?acquire=${foreign}`)).status).toBe(403);
});

test("a restricted token appends no entry to destroy a session that does not exist", async () => {
  const { world, app } = await open();
  const { lastIndex } = world.leader.status.raft;
  expect((await app.put(`session/destroy/${UNKNOWN_SESSION}`)).text).toBe("true");
  expect(world.leader.status.raft.lastIndex).toBe(lastIndex);
});

test("a restricted token may only lock and read the receipts of its own sessions", async () => {
  const { admin, app } = await open();
  const terms = { Behavior: "delete" };
  const [own, second, foreign] = [await app.session(terms), await app.session(), await admin.session(terms)];
  const receipt = (session: string) => `.raft-lite/receipts/${session}/0`;
  expect((await app.put(`kv/${receipt(own)}?acquire=${own}`)).text).toBe("true");
  expect((await app.get(`kv/${receipt(own)}`)).status).toBe(200);
  for (const path of [receipt(foreign), `${receipt(own)}?recurse`])
    expect((await app.get(`kv/${path}`)).status, path).toBe(403);
  for (const step of [
    { Verb: "set" },
    { Verb: "unlock" },
    { Session: second },
    { Key: `${receipt(own)}/more` },
    { Key: receipt(own).replace("receipts", "anything") },
  ])
    expect(
      (await app.txn({ Verb: "lock", Key: receipt(own), Session: own, ...step })).status,
      JSON.stringify(step),
    ).toBe(403);
});

test("a restricted token does not see who waits for other locks", async () => {
  const { world, admin, app, foreign } = await open();
  for (const caller of [admin, app]) Object.assign(caller, { machine: world.leader });
  await admin.put(`kv/.raft-lite/locks/private/.queue/markers/${foreign}?acquire=${foreign}`);
  for (const path of ["locks", "observe"]) {
    expect((await admin.get(path)).text).toContain('"lock":"private"');
    expect((await app.get(path)).text).not.toMatch(PRIVATE);
  }
});

test("blocking reads use the permissions that their token has when they end", async () => {
  const { world, admin, backup, file } = await open();
  const block = async (path: string) =>
    await backup.blocked(`${path}index=${(await backup.get(path)).index}`);
  const changes = `kv/config/?recurse&changes=${world.leader.status.raft.clusterId}`;
  const { index } = await backup.get("kv/config/?recurse&changes");
  const reads = [
    await block("kv/config/a?"),
    await block("kv/config/?recurse&"),
    await backup.blocked(`${changes}&index=${index}`),
  ];
  const sessions = await block("session/list?");
  file.text = line("admin", "all") + line("backup", "read:app/");
  await admin.put("kv/config/a", "private");
  await admin.session();
  for (const read of reads) expect((await world.answer(read)).status).toBe(403);
  expect((await world.answer(sessions)).body).toEqual([]);
});

test("a watcher whose token was withdrawn does not get the change", async () => {
  const { world, admin, app, file } = await open();
  const waiting = await app.blocked(`kv/config/a?index=${(await app.get("kv/config/a")).index}`);
  file.text = line("admin", "all");
  await admin.put("kv/config/a", "private");
  expect(await world.answer(waiting)).toMatchObject({ status: 401 });
});

test("a prefix's changes need the list's permission, and name no key outside the prefix", async () => {
  const { world, admin, app, file } = await open();
  const first = await app.get("kv/config/?recurse&changes");
  const query = `?recurse&changes=${world.leader.status.raft.clusterId}&index=`;
  for (const prefix of ["", "config"])
    expect((await app.get(`kv/${prefix}${query}${first.index}`)).status).toBe(403);
  await admin.call("DELETE", "kv/?recurse");
  const deleted = await app.get(`kv/config/${query}${first.index}`);
  expect(deleted.body).toEqual({ Rows: [], Deleted: ["config/a"] });
  const waiting = await app.blocked(`kv/config/${query}${deleted.index}`);
  file.text = line("admin", "all");
  await admin.put("kv/config/a", "private");
  expect(await world.answer(waiting)).toMatchObject({ status: 401 });
});

test("a token file may contain comments, tabs, `*` wildcards and any line endings", () => {
  const text = `# who\r\n\r\n  app\t${secretOf("app")}  write:app/* read:a%20b # why\r`;
  expect(parseTokens("file", text)).toMatchObject([{ name: "app", read: ["app/", "a b"], write: ["app/"] }]);
  expect(parseTokens("file", "#one")).toMatchObject([{ secret: "#one", hasAll: true }]);
  expect(parseSecrets("file", `old\r\n${secretOf("new")}\r\n`, "old")).toEqual(["old", secretOf("new")]);
});

test.each([
  [line("app", ""), "line 1 of the file must contain a name, a secret and permissions"],
  [`${line("app", "all")}read:wrapped/`, "line 2"],
  [`${secretOf("app")} app all`, "must begin with a name"],
  ["app short all", "at least 25"],
  [line("app", "write: app/"), "field 3 of line 1"],
  [line("app", "all read:a"), "field 3"],
  [line("app", "write:a/,b/"), "a single prefix"],
  [line("app", "write:%"), "percent-encoding"],
  [line("app", "all").repeat(2), "the secret of an earlier line"],
  [`${"Zg".repeat(32)}\nZg==`, "must be one line"],
  ["# no token", "contains only comments"],
  [`#old\n${secretOf("app")}`, "must not contain a comment"],
])("the error for invalid token file %# names the mistake and reveals no secret", (text, words) => {
  expect(() => parseTokens("file", text)).toThrow(words);
  expect(() => parseTokens("file", text)).not.toThrow(secretOf("app"));
});

test.each(["admin", "#tokens\n", secretOf("app"), `app\n${secretOf("app")}`])(
  "a token file that is truncated to %j does not become a token with all permissions",
  (rest) => {
    let text = TOKENS;
    const present = followed(
      () => text,
      (read) => parseTokens("file", read),
    );
    const before = present();
    for (text of ["", rest]) expect(present()).toBe(before);
    text = `${secretOf("new")}\n`;
    expect(present()).toMatchObject([{ secret: secretOf("new") }]);
  },
);

test("a comment in a token file grants no permissions, even if it contains a Unicode line separator", () => {
  expect(parseTokens("file", line("app", "read:a # not\u2028write:*"))).toMatchObject([{ write: [] }]);
});

test(
  "requests on one connection are each authorised by their own token, also in the fast-path HTTP server",
  { tags: "long" },
  () =>
    withDirectory(async (dataDir) => {
      await using node = await startNode({
        id: "A",
        port: 0,
        dataDir,
        token: TOKENS,
        secret: secretOf("nodes"),
      });
      await node.execute("SET private=1");
      const onNodeHttp = vi.fn();
      subscribe("http.server.request.start", onNodeHttp);
      onTestFinished(() => void unsubscribe("http.server.request.start", onNodeHttp));
      const socket = connect(Number(new URL(node.url).port), "127.0.0.1");
      const status = async (name: string, request: string, body = "") => {
        const length = body && `content-length: ${body.length}\r\n`;
        socket.write(
          `${request} HTTP/1.1\r\nhost: localhost\r\nx-consul-token: ${secretOf(name)}\r\n${length}\r\n${body}`,
        );
        const reply = String(await once(socket, "data"));
        expect(onNodeHttp.mock.calls.length, request).toBe(0);
        return Number(reply.split(" ")[1]);
      };
      for (const [request, body] of [
        ["GET /v1/kv/private"],
        ["GET /v1/kv/private?index=1&wait=1s"],
        ["GET /v1/kv/private?recurse"],
        ["PUT /v1/txn", '[{"KV":{"Verb":"get","Key":"private"}}]'],
        ["PUT /v1/kv/private", "2"],
        ["PUT /v1/kv/private?cas=1", "2"],
        ["POST /v1/kv", '{"ops":[{"delete":"private"}]}'],
        ["POST /command", '{"cmd":"GET private"}'],
        ["DELETE /v1/kv/private"],
      ] as [string, string?][]) {
        for (const name of ["admin", "admin", "app"])
          expect(await status(name, request, body), request).toBe(name === "app" ? 403 : 200);
      }
      expect(await status("app", "PUT /v1/kv/app%2F..%2Fprivate", "3")).toBe(200);
      expect(await status("admin", "GET /v1/kv/private")).toBe(404);
      socket.destroy();
      // A request that node:http serves shows that the channel reports them.
      await (await fetch(`${node.url}/metrics`)).text();
      expect(onNodeHttp).toHaveBeenCalledOnce();
    }),
);
