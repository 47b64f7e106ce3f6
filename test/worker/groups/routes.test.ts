import { env } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { CALL_HEADER, PATH_HEADER } from "../../../worker/http/headers.ts";
import worker from "../../../worker/main.ts";
import { until } from "../../support/until.ts";
import { ask, ids, ORIGIN } from "../support/cluster.ts";
import { problemOf, Stage } from "../support/stage.ts";

const ADMIN = "admin-".repeat(5);
const SHOP = "shop-".repeat(6);
const SECRET = "secret-".repeat(4);
const GUARDED = { RAFT_TOKEN: `admin ${ADMIN} all\nshop ${SHOP} write:shop/`, RAFT_SECRET: SECRET };
const DELETE = { method: "DELETE" };

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

function clientOf(stage: Stage) {
  return createClient({ nodes: [`${ORIGIN}/g/room`], fetch: (request) => stage.groups.fetch(request) });
}

describe("a group name", () => {
  it.each([
    ["x".repeat(128), "x".repeat(128)],
    ["%C3%A9".repeat(64), "é".repeat(64)],
    ["%F0%9F%8E%AD", "🎭"],
    ["a%2Fb", "a/b"],
    ["%41", "A"],
    ["A", "A"],
    ["a+b", "a+b"],
    ["%2541", "%41"],
    ["%20", " "],
    ["...", "..."],
    ["raft", "raft"],
  ])("a group name is percent-decoded exactly once: %s", async (segment, name) => {
    const authorized: string[] = [];
    const stage = new Stage({ authorize: (_, given) => authorized.push(given) > 0 });
    expect(await stage.get("key", `/g/${segment}`)).toBeNull();
    expect(authorized).toEqual([name]);
    expect(stage.calls.map(({ object }) => object)).toEqual(ids.map((id) => `${id}/${name}`));
  });

  it("a group name is rejected if it is empty, too long, malformed or has a control character", async () => {
    const stage = new Stage();
    const tooLong = ["x".repeat(129), `${"%C3%A9".repeat(64)}x`];
    const malformed = ["%", "%4", "%zz", "%FF", "%C0%AF", "%ED%A0%80"];
    for (const segment of ["", ...tooLong, ...malformed, "%00", "a%0Ab", "%7F", "%C2%85"])
      expect(problemOf(await stage.ask(`/g/${segment}/v1/kv/key`)), segment).toBe("400 bad-group-name");
    for (const name of ["", ".", "..", "\ud800", "a\n", 5 as never])
      await expect(stage.groups.delete(name)).rejects.toMatchObject({ code: "bad-group-name", status: 400 });
    expect(stage.calls).toEqual([]);
  });

  it("group names are compared by their decoded bytes", async () => {
    const stage = new Stage();
    await stage.put("key", "1", "/g/%41%C3%A9");
    expect(await stage.get("key", "/g/A%c3%a9/B")).toBe("1");
    for (const other of ["Ae%CC%81", "a%C3%A9", "A"])
      expect(await stage.get("key", `/g/${other}`)).toBeNull();
  });
});

describe("the Worker's checks before it calls a Durable Object", () => {
  it("the Worker checks origin, token, group name, closed routes and `authorize`, in that order", async () => {
    const stage = new Stage({ settings: GUARDED, authorize: async () => false });
    const post = async (path: string, headers: Record<string, string>) =>
      problemOf(await stage.ask(path, { method: "POST", headers, body: "{}" }));
    expect(await post("/g/%00/raft", { origin: "https://other.example" })).toBe("403 cross-site");
    expect(await post("/g/%00/raft", {})).toBe("401 unauthorized");
    expect(await post("/g/%00/raft", bearer("wrong"))).toBe("401 unauthorized");
    expect(await post("/g/%00/raft", bearer(SHOP))).toBe("400 bad-group-name");
    expect(await post("/g/room/raft", bearer(SHOP))).toBe("403 raft-routes-closed");
    for (const route of ["command", "A/command", "A/chaos/stop", "v1/changes"])
      expect(await post(`/g/room/${route}`, bearer(ADMIN))).toBe("403 forbidden");
    expect(problemOf(await stage.ask("/g/room", { ...DELETE, headers: bearer(ADMIN) }))).toBe(
      "403 forbidden",
    );
    expect(stage.calls).toEqual([]);
  });

  it("a group rejects requests to its peer routes and requests to remove a member, even with the peer secret", async () => {
    const stage = new Stage({ settings: GUARDED });
    const headers = bearer(SECRET);
    for (const route of [
      "raft",
      "raft/",
      "/raft",
      "A/raft",
      "B//append_entries",
      "C/requestVote?x",
      "timeoutNow",
    ])
      for (const method of ["POST", "GET"])
        expect(problemOf(await stage.ask(`/g/room/${route}`, { method, headers }))).toBe(
          "403 raft-routes-closed",
        );
    for (const route of ["v1/members/B", "A/v1/members/B/", "v1//members/%42", "v1/members/D"])
      expect(problemOf(await stage.ask(`/g/room/${route}`, { ...DELETE, headers }))).toBe(
        "403 members-fixed",
      );
    expect(stage.calls).toEqual([]);
    for (const route of ["%72aft", "A/%72aft", "A/A/raft", "A/RAFT"])
      expect((await stage.ask(`/g/room/${route}`, { method: "POST", headers })).status).toBe(404);
  });

  it("the Worker rejects an unknown member, chaos without RAFT_CHAOS, and an invalid timeout", async () => {
    const stage = new Stage({ settings: { RAFT_CHAOS: "0" } });
    expect(problemOf(await stage.ask("/g/room/D/status"))).toBe("404 unknown-node");
    expect(problemOf(await stage.ask("/g/room/A/chaos/stop", { method: "POST" }))).toBe("404 unknown-route");
    expect(JSON.stringify(await stage.ask("/g/room/A/chaos"))).toContain("--var RAFT_CHAOS:1");
    expect(problemOf(await stage.ask("/g/room/v1/kv/key?timeout=61s"))).toBe("400 bad-parameter");
    expect(problemOf(await stage.ask("/g/room?timeout=soon", DELETE))).toBe("400 bad-parameter");
    expect(stage.calls).toEqual([]);
  });

  it("an exception in the `authorize` callback gives status 500, unless it is a RaftLiteError", async () => {
    const authorize = (_: Request, name: string) => {
      throw name === "bug" ? new Error("password") : new RaftLiteError("unpaid", "pay", { status: 402 });
    };
    const stage = new Stage({ authorize });
    const reply = await stage.ask("/g/bug/status");
    expect([problemOf(reply), reply.text.includes("password")]).toEqual(["500 internal", false]);
    expect(problemOf(await stage.ask("/g/room/status"))).toBe("402 unpaid");
    expect(stage.calls).toEqual([]);
  });
});

describe("the routes of a group", () => {
  it("a token's permissions apply even to a group without data, and deleting a group needs the permission `all`", async () => {
    const stage = new Stage({ settings: GUARDED });
    const statusOf = async (token: string, method: string, route: string) =>
      (await stage.ask(`/g/room${route}`, { method, headers: bearer(token) })).status;
    expect(await statusOf(SHOP, "GET", "/v1/kv/other")).toBe(403);
    expect(await statusOf(SHOP, "GET", "/v1/kv/shop/a")).toBe(404);
    expect(await statusOf(SHOP, "PUT", "/v1/kv/shop/a")).toBe(200);
    expect(await statusOf(SHOP, "PUT", "/v1/kv/other")).toBe(403);
    expect(await statusOf(SHOP, "POST", "/A/chaos/stop")).toBe(403);
    expect(await statusOf(SHOP, "DELETE", "")).toBe(403);
    expect(await statusOf(SHOP, "GET", "/v1/kv/shop/a")).toBe(200);
    expect(await statusOf(ADMIN, "DELETE", "")).toBe(200);
    expect(await statusOf(SHOP, "GET", "/v1/kv/shop/a")).toBe(404);
  });

  it("a group ignores the internal idempotency key header if a client sends it", async () => {
    const stage = new Stage();
    const headers = { [CALL_HEADER]: `${crypto.randomUUID()} ${Date.now() + 20_000}` };
    for (const [at, base] of ["/g/room", "/g/room", "/g/room/B", "/g/room/B"].entries()) {
      await stage.ask(`${base}/v1/kv/key`, { method: "PUT", headers, body: String(at) });
      expect(await stage.get("key")).toBe(String(at));
    }
  });

  it("a group shows its members' addresses below its own URL, and exposes no internal header", async () => {
    const stage = new Stage({ path: "/api/rooms", settings: { RAFT_URL: "https://single.example" } });
    const base = "/api/rooms/a%2Fb%24%26";
    await stage.put("key", "1", base);
    for (const route of ["/v1/members", "/B/v1/members"]) {
      const reply = await stage.ask(base + route, { headers: { [PATH_HEADER]: "/forged" } });
      const addresses = reply.json<{ address: string }[]>().map(({ address }) => address);
      expect(addresses).toEqual(ids.map((id) => `${ORIGIN}${base}/${id}`));
      expect([...reply.headers.keys()].filter((name) => name.startsWith("raft-lite"))).toEqual([]);
    }
    const refused = await stage.ask(`${base}/B/v1/kv/key`, {
      method: "PUT",
      headers: { "raft-forward": "never" },
    });
    expect(refused.json()).toMatchObject({ code: "not-leader", leaderUrl: `${ORIGIN}${base}/A` });
    const served = await stage.ask(`${base}/v1/kv/key`, {
      method: "PUT",
      headers: { "raft-forward": "never" },
    });
    expect(served.status).toBe(200);
    expect(problemOf(await stage.ask("/g/room/status"))).toBe("404 unknown-route");
  });

  it("a group accepts HEAD and empty or chunked bodies, and rejects oversized bodies", {
    tags: "extended",
  }, async () => {
    const stage = new Stage();
    const put = (body: BodyInit | null) => stage.ask("/g/room/v1/kv/key", { method: "PUT", body });
    const chunked = (...parts: string[]) =>
      new ReadableStream({
        start(controller) {
          for (const part of parts) controller.enqueue(new TextEncoder().encode(part));
          controller.close();
        },
      });
    const half = "x".repeat(600_000);
    for (const body of [half + half, chunked(half, half)])
      expect(problemOf(await put(body))).toBe("413 body-too-large");
    expect(stage.calls).toEqual([]);
    expect((await stage.ask("/g/room/v1/kv/key", { method: "HEAD" })).status).toBe(404);
    await put(null);
    expect(await stage.get("key")).toBe("");
    await stage.chaos("stop", "A");
    await put(chunked("one ", "two"));
    expect(await stage.get("key")).toBe("one two");
    expect(await stage.ask("/g/room/v1/kv/key", { method: "HEAD" })).toMatchObject({ status: 200, text: "" });
  });

  it("a group returns Consul's errors as plain text", { tags: "extended" }, async () => {
    const reply = await new Stage().ask("/g/room/v1/txn", { method: "PUT", body: "{" });
    expect(problemOf(reply)).toBe("400 bad-json");
    expect(reply.text).toMatch(/^Request decode failed: /);
  });

  it("a group fails over for Go clients too, and gives them 500 instead of 503 on a timeout", {
    tags: "extended",
  }, async () => {
    const stage = new Stage();
    const init = { method: "PUT", headers: { "user-agent": "Go-http-client/1.1" } };
    await stage.chaos("stop", "A");
    expect((await stage.ask("/g/room/v1/kv/key", init)).status).toBe(200);
    await stage.chaos("stop", "B", "C");
    const start = Date.now();
    const reply = await stage.ask("/g/room/v1/kv/key?timeout=300ms", init);
    expect([reply.status, reply.json()]).toMatchObject([
      500,
      { status: 500, code: "stopped", outcome: "none" },
    ]);
    expect(problemOf(await stage.ask("/g/room?timeout=300", DELETE))).toBe("503 stopped");
    expect(Date.now() - start).toSatisfy((ms: number) => ms >= 600 && ms < 9000);
    expect(problemOf(await stage.ask("/g/room/A/status"))).toBe("503 stopped");
  });

  it("a read returns the same X-Consul-Index at a group's URL as at a member's URL, with ?timeout=5000 or 5s", {
    tags: "extended",
  }, async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.put("later", "2");
    const indexes = (base: string) =>
      Promise.all(
        ["5000", "5s"].map(async (timeout) =>
          (await stage.ask(`${base}/v1/kv/key?timeout=${timeout}`)).headers.get("x-consul-index"),
        ),
      );
    const alone = await indexes("/g/room/A");
    expect(alone[0]).not.toBe(alone[1]);
    expect(await indexes("/g/room")).toEqual(alone);
  });

  it("`createClient` works with a group's URL", { tags: "extended" }, async () => {
    const client = clientOf(new Stage());
    expect(await client.get("key")).toBeNull();
    const watch = client.watch("key");
    expect((await watch.next()).value?.entry).toBeNull();
    const change = watch.next();
    await client.put("key", "1");
    expect((await change).value?.entry).toEqual(await client.get("key"));
    await watch.return();
    await client.update("key", () => "2");
    expect(await client.get("key")).toMatchObject({ value: new TextEncoder().encode("2") });
    const lock = await client.lock("job");
    expect(await client.tryLock("job")).toBeNull();
    await lock.release();
  });
});

describe("deleting a group", () => {
  it("a group cannot be deleted while a lock is held, and fencing tokens keep rising after a deletion", {
    tags: "extended",
  }, async () => {
    const stage = new Stage();
    const client = clientOf(stage);
    const first = await client.lock("job");
    expect(problemOf(await stage.ask("/g/room", DELETE))).toBe("409 locks-held");
    await expect(stage.groups.delete("room")).rejects.toMatchObject({ code: "locks-held", status: 409 });
    await first.release();
    await stage.ask("/g/room/v1/session/create", { method: "PUT" });
    expect(await stage.ask("/g/room", DELETE)).toMatchObject({ status: 200, text: '{"deleted":true}' });
    expect((await stage.ask("/g/room/v1/session/list")).json()).toEqual([]);
    const second = await client.lock("job");
    expect(second.token).toBeGreaterThan(first.token);
    await second.release();
  });

  it("a group cannot be deleted until a registration is released", async () => {
    const stage = new Stage();
    const me = await clientOf(stage).register("services/1", "up");
    expect(problemOf(await stage.ask("/g/room", DELETE))).toBe("409 locks-held");
    await me.release();
    expect(await stage.ask("/g/room", DELETE)).toMatchObject({ status: 200 });
  });

  it("a group cannot be deleted during a lock-delay", async () => {
    const stage = new Stage();
    const put = (route: string) => stage.ask(`/g/room/v1/${route}`, { method: "PUT" });
    const { ID } = (await put("session/create")).json();
    await put(`kv/job?acquire=${ID}`);
    await put(`session/destroy/${ID}`);
    expect(problemOf(await stage.ask("/g/room", DELETE))).toBe("409 locks-held");
    await stage.chaos("stop", ...ids);
  });

  it("deleting a key such as `../..` does not delete the group, although the URL resolves to the group's", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    for (const path of ["/g/room/", "/g/room/v1/kv/../..", "/g/room/A"])
      expect((await stage.ask(path, DELETE)).status, path).toBeGreaterThanOrEqual(400);
    expect(await stage.get("key")).toBe("1");
  });

  it("deleting a group needs a majority", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.chaos("stop", "B", "C");
    const reply = await stage.ask("/g/room?timeout=500", DELETE);
    expect([reply.status, reply.json().outcome]).toEqual([503, "unknown"]);
    await stage.chaos("stop", "A");
  });

  it("deleting a group erases its data from new backups and from all members, including one that was down", {
    tags: "extended",
  }, async () => {
    const stage = new Stage();
    const holders = async () => {
      const holds = ({ storage: { sql } }: DurableObjectState) =>
        sql
          .exec("SELECT name FROM sqlite_master WHERE type = 'table' AND substr(name, 1, 1) != '_'")
          .toArray()
          .flatMap(({ name }) => sql.exec(`SELECT * FROM ${name}`).toArray().flatMap(Object.values))
          .some((value) =>
            /private/.test(value instanceof ArrayBuffer ? new TextDecoder().decode(value) : value),
          );
      const found = await Promise.all(ids.map((id) => stage.inside(id, holds)));
      return ids.filter((_, at) => found[at]).join("");
    };
    await stage.put("private-key", "private value");
    expect(await stage.get("private-key", "/g/room/C")).toBe("private value");
    expect((await stage.ask("/g/room/v1/backup")).text).toContain("private value");
    await stage.chaos("stop", "C");
    await stage.groups.delete("room");
    await until("only C holds the data", async () => (await holders()) === "C");
    await stage.put("new", "new value");
    const { text } = await stage.ask("/g/room/v1/backup");
    expect([text.includes("private"), text.includes("new value")]).toEqual([false, true]);
    await stage.chaos("start", "C");
    await until("nobody holds the data", async () => (await holders()) === "");
    expect(await stage.get("private-key", "/g/room/C")).toBeNull();
  });
});

describe("the repository's Worker", () => {
  const { RAFT, RAFT_GROUPS } = env as unknown as Record<string, object>;
  const answerOf = async (bindings: object, path: string) =>
    await (await worker.fetch(new Request(ORIGIN + path), bindings)).json();

  it("the default Worker serves groups alongside the single cluster", { tags: "extended" }, async () => {
    expect((await ask("/g/room/v1/kv/key", { method: "PUT", body: "1" })).status).toBe(200);
    expect((await ask("/g/room/C/v1/kv/key?raw")).text).toBe("1");
    expect((await ask("/v1/kv/key?timeout=20s")).status).toBe(404);
    expect(problemOf(await ask("/groups/status"))).toBe("404 unknown-node");
  });

  it("the default Worker serves no groups without the RAFT_GROUPS binding", async () => {
    expect(await answerOf({ RAFT }, "/g/room/status")).toMatchObject({ code: "unknown-node", nodes: ids });
  });

  it("if a node's id is `g`, /g is routed to that node instead of the groups", async () => {
    const node = {
      getByName: (id: string) => ({ fetch: async ({ url }: Request) => Response.json([id, url]) }),
    };
    const bindings = { RAFT: node, RAFT_GROUPS, RAFT_NODES: "f=do,g=do,h=do" };
    expect(await answerOf(bindings, "/g/status")).toEqual(["g", `${ORIGIN}/status`]);
  });
});
