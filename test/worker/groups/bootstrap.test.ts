import { describe, expect, it } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { GroupPlace } from "../../../worker/groups/places.ts";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

const FAULTS = ["stop", "cut"];

describe.concurrent("an empty group", () => {
  it.each(["0", "1"])(
    "a group that was never written to serves reads and stores nothing (RAFT_CHAOS=%s)",
    async (RAFT_CHAOS) => {
      const stage = new Stage({ settings: { RAFT_CHAOS } });
      for (const base of ["/g/room", "/g/room/C"]) {
        for (const route of [
          "key",
          "key?stale",
          "key?raw",
          "?recurse",
          "?recurse&page-size=10&page-reverse",
          "a/?keys",
          "key?index=0",
          "?recurse&index=0",
        ]) {
          const { status, headers } = await stage.ask(`${base}/v1/kv/${route}`);
          expect([route, status, headers.get("x-consul-index")]).toEqual([route, 404, "1"]);
        }
        for (const route of ["status", "health", "metrics", "v1/members", "v1/backup", "v1/session/list"])
          expect(problemOf(await stage.ask(`${base}/${route}`))).toBe("404 no-group");
        expect(problemOf(await stage.ask(`${base}/v1/kv/key?index=x`))).toBe("400 bad-parameter");
      }
      for (const id of ids) expect(await stage.stored(id)).toEqual([]);
    },
  );

  it.each(FAULTS)(
    "two members must confirm that a group was never written to; one is not enough (%s)",
    async (fault) => {
      const stage = new Stage();
      await stage.chaos(fault, "A");
      expect(await stage.get("key")).toBeNull();
      await stage.chaos(fault, "B");
      for (const route of ["v1/kv/key", "v1/kv/key?stale", "status"])
        expect(problemOf(await stage.ask(`/g/room/C/${route}`))).toBe("503 no-leader");
      expect(await stage.bootstrapped()).toEqual([]);
    },
  );

  it("deleting a nonexistent group bootstraps it, so that a delayed duplicate of the deletion erases no later write", async () => {
    const stage = new Stage();
    let late: (() => Promise<unknown>) | undefined;
    stage.intercept = ({ method }, send) => {
      if (method !== "raftAsk" || late !== undefined) return send();
      late = send;
      return Promise.reject(new Error("Network connection lost"));
    };
    expect((await stage.ask("/g/room", { method: "DELETE" })).json()).toEqual({ deleted: true });
    await stage.put("key", "1");
    await late!();
    expect(await stage.get("key")).toBe("1");
  });

  it("the fault injection routes do not bootstrap a group that was never written to", async () => {
    const stage = new Stage();
    for (const action of ["stop", "start", "cut", "reconnect", "crash"]) await stage.chaos(action, ...ids);
    expect(await stage.get("key")).toBeNull();
    await stage.silence();
    expect(await stage.bootstrapped()).toEqual([]);
    for (const id of ids) expect(await stage.stored(id)).not.toContain("alarm");
  });

  it("a blocking read bootstraps a group that was never written to, and returns at the first write", async () => {
    const stage = new Stage();
    const waiting = stage.get("key?index=1&wait=50s");
    await until("all have tables", async () => (await stage.bootstrapped()).length === 3);
    await stage.silence();
    await stage.put("key", "1");
    expect(await waiting).toBe("1");
  });

  it("concurrent first writes at all members create the group once", async () => {
    const stage = new Stage();
    const put = (id: string) =>
      stage.ask(`/g/room/${id}/v1/kv/key?cas=0&timeout=20s`, { method: "PUT", body: id });
    const won = (await Promise.all(ids.map(put))).map(({ text }) => text.trim());
    expect(won.toSorted()).toEqual(["false", "false", "true"]);
    expect(await stage.get("key")).toBe(ids[won.indexOf("true")]);
  });

  it("a group's first entry is identical at all members, regardless of settings and release", async () => {
    const idOf = (object: string) => `${object[0]!.toLowerCase().repeat(32)}${"0123456789abcdef".repeat(2)}`;
    const other = { RAFT_URL: "https://other.example", RAFT_NODES: "X=do", RAFT_HEARTBEAT: "100" };
    const entries = new Set<string>();
    for (const settings of [{}, other]) {
      const stage = new Stage({ settings, idOf });
      await stage.chaos("cut", ...ids);
      for (const id of ids) {
        await stage.ask(`/g/room/${id}/v1/kv/key?timeout=1`, { method: "PUT" });
        const query =
          "SELECT idx, term, kind, schema, time, ordinal, checksum, CAST(body AS TEXT) FROM entries";
        entries.add(await stage.inside(id, ({ storage }) => [...storage.sql.exec(query).raw()].join()));
      }
      await stage.chaos("stop", ...ids);
    }
    // A member may write this entry years after the others, so this text must never change.
    expect([...entries]).toEqual([
      '1,1,2,0,0,0,728526125,{"clusterId":"0123456789abcdef0123456789abcdef","slots":[' +
        '{"id":"A","storeId":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","address":"http://object/A"},' +
        '{"id":"B","storeId":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb","address":"http://object/B"},' +
        '{"id":"C","storeId":"cccccccccccccccccccccccccccccccc","address":"http://object/C"}],"level":6}',
    ]);
  });
});

describe.concurrent("a member without data in a group that has data", () => {
  async function writtenWithoutC(): Promise<Stage> {
    const stage = new Stage();
    await stage.chaos("stop", "C");
    await stage.put("key", "1");
    await stage.silence();
    await stage.chaos("start", "C");
    expect(await stage.bootstrapped()).toEqual(["A", "B"]);
    return stage;
  }

  it.each(["key", "key?stale"])(
    "a member without data catches up before it serves a read of %s",
    async (key) => {
      expect(await (await writtenWithoutC()).get(key, "/g/room/C")).toBe("1");
    },
  );

  it("a member without data does not answer alone when it cannot reach the other members", async () => {
    const stage = await writtenWithoutC();
    await stage.chaos("cut", "C");
    expect((await stage.ask("/g/room/C/v1/kv/key")).status).toBe(503);
    await stage.chaos("stop", "A", "B");
    await stage.chaos("reconnect", "C");
    expect((await stage.ask("/g/room/C/v1/kv/key")).status).toBe(503);
    expect((await stage.ask("/g/room?timeout=100", { method: "DELETE" })).status).toBe(503);
  });

  it("a member without data does not assume that the group is empty when its peers do not respond", async () => {
    const stage = await writtenWithoutC();
    stage.intercept = ({ method }, send) =>
      method === "raftIsBlank" ? new Promise(() => undefined) : send();
    expect(problemOf(await stage.ask("/g/room/C/v1/kv/key"))).toBe("503 no-leader");
  });

  it("if a group has data, a member without data does not treat the group as empty for reads or deletions", async () => {
    for (const deletes of [false, true]) {
      const stage = new Stage({ machine: counter });
      await stage.chaos("stop", "C");
      await stage.groups.getByName("room").add(5);
      await stage.silence();
      await stage.chaos("start", "C");
      stage.intercept = ({ from, to }, send) =>
        from === "Worker" && to !== "C" ? Promise.reject(new Error()) : send();
      if (deletes) await stage.groups.delete("room");
      expect(await stage.groups.getByName("room").count()).toBe(deletes ? 0 : 5);
    }
  });
});

describe.concurrent("location hints", () => {
  async function hintsOf(stage: Stage): Promise<string[]> {
    await stage.get("key", "/g/room/B");
    await stage.put("key", "1");
    expect(new Set(stage.calls.map(({ method }) => method))).toEqual(
      new Set(["fetch", "raftIsBlank", "exchange"]),
    );
    const hints = stage.calls.map(({ to, locationHint, jurisdiction }) =>
      `${to} ${locationHint} ${jurisdiction}`.trim(),
    );
    return [...new Set(hints)].sort();
  }

  it("members get the Cloudflare location hints enam, wnam and weur unless RAFT_LOCATIONS overrides them", async () => {
    expect(await hintsOf(new Stage())).toEqual(["A enam", "B wnam", "C weur"]);
    const settings = { RAFT_LOCATIONS: "A=apac,C=oc" };
    expect(await hintsOf(new Stage({ settings }))).toEqual(["A apac", "B wnam", "C oc"]);
  });

  it("members reach each other where the `place` option puts them, and each jurisdiction has a separate group", async () => {
    let jurisdiction = "eu";
    const place = (name: string): GroupPlace => ({
      locations: [name === "room" ? "weur" : "me", "eeur", "afr"],
      jurisdiction,
    });
    const stage = new Stage({ place });
    expect(await hintsOf(stage)).toEqual(["A weur eu", "B eeur eu", "C afr eu"]);
    jurisdiction = "fedramp";
    expect(await stage.get("key")).toBeNull();
    jurisdiction = "eu";
    expect(await stage.get("key")).toBe("1");
  });

  it.each<() => unknown>([
    () => undefined,
    () => ({ locations: ["weur", "eeur"] }),
    () => ({ locations: ["weur", "eeur", "moon"] }),
    () => ({ locations: ["weur", "eeur", "me"], jurisdiction: 1 }),
    () => JSON.parse("{"),
  ])("a `place` option that is invalid or throws causes a `bad-configuration` error (%#)", async (place) => {
    const stage = new Stage({ place: place as never, machine: counter });
    expect(problemOf(await stage.ask("/g/room/status"))).toBe("500 bad-configuration");
    await expect(stage.groups.getByName("room").add(1)).rejects.toBeInstanceOf(RaftLiteError);
    expect(stage.calls).toEqual([]);
  });
});

it("an empty group names the cluster that its first write creates", async () => {
  const stage = new Stage();
  const clusterOf = async (name: string) =>
    (await stage.ask(`/g/${name}/health`)).headers.get("raft-cluster");
  const [room, hall] = [await clusterOf("room"), await clusterOf("hall")];
  await stage.put("x", "1");
  expect(room).toBe((await stage.status("A")).raft.clusterId);
  expect([room, null]).not.toContain(hall);
});
