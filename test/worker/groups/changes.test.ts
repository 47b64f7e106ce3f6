import { describe, expect, it } from "vitest";
import { until } from "../../support/until.ts";
import type { Id } from "../support/cluster.ts";
import { ids, ORIGIN } from "../support/cluster.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

const UPGRADE = { upgrade: "websocket" };

/** Opens a WebSocket to `path`, and resolves after its first message. */
async function listen({ groups }: Pick<Stage, "groups"> | Stage<typeof counter>, path: string, headers = {}) {
  const reply = await groups.fetch(new Request(ORIGIN + path, { headers: { ...UPGRADE, ...headers } }));
  expect(reply.status).toBe(101);
  const socket = reply.webSocket!;
  const heard = { socket, messages: [] as string[], index: -1, closeCode: 0 };
  socket.addEventListener("message", ({ data }) => {
    heard.messages.push(data);
    heard.index = JSON.parse(data).index;
  });
  socket.addEventListener("close", ({ code }) => {
    heard.closeCode = code;
  });
  socket.accept();
  await until("the first message is there", () => heard.messages.length > 0);
  return heard;
}

async function hears(
  stage: Pick<Stage, "status">,
  socket: { index: number },
  leader: Id = "A",
): Promise<void> {
  const { appliedIndex } = (await stage.status(leader)).raft;
  await until(`the socket has heard of ${appliedIndex}`, () => socket.index >= appliedIndex);
}

describe.concurrent("v1/changes", () => {
  it("the v1/changes socket sends index 0 for a nonexistent group without creating it, then each write on any member", async () => {
    const stage = new Stage();
    const sockets = await Promise.all(["", "/B", "/C"].map((at) => listen(stage, `/g/room${at}/v1/changes`)));
    for (const { messages } of sockets) expect(messages).toEqual(['{"index":0}']);
    for (const id of ids) expect(await stage.stored(id)).toEqual([]);
    for (const id of ids) {
      await stage.put("key", id, `/g/room/${id}`);
      for (const socket of sockets) await hears(stage, socket, id);
    }
    for (const message of sockets.flatMap(({ messages }) => messages))
      expect(message).toMatch(/^{"index":\d+}$/);
  });

  it("v1/changes starts with the applied index, and continues after an eviction and a deletion", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await room.add(1);
    await stage.evict();
    const socket = await listen(stage, "/g/room/B/v1/changes");
    expect(socket.messages).toEqual([`{"index":${(await stage.status("A")).raft.appliedIndex}}`]);
    socket.socket.send("ignored");
    for (const change of [() => room.add(1), () => stage.groups.delete("room")]) {
      const before = socket.index;
      await stage.evict();
      await change();
      await hears(stage, socket);
      expect(socket.index).toBeGreaterThan(before);
    }
    socket.socket.close(1000);
    await until("the member has closed its end", () => socket.closeCode !== 0);
  });

  it("the v1/changes socket of a partitioned member stays silent, then reports the snapshot that catches the member up", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    const socket = await listen(stage, "/g/room/C/v1/changes");
    await hears(stage, socket);
    await stage.chaos("cut", "C");
    const before = socket.index;
    // The deletion erases the log, so C can catch up only by a snapshot.
    await stage.groups.delete("room");
    await stage.put("key", "2");
    expect(socket.index).toBe(before);
    await stage.chaos("reconnect", "C");
    await hears(stage, socket);
    expect(await stage.get("key?stale", "/g/room/C")).toBe("2");
  });

  it("a v1/changes socket closes when its member stops, and reconnects at the next member", async () => {
    const stage = new Stage();
    const first = await listen(stage, "/g/room/v1/changes");
    await stage.chaos("stop", "A");
    await until("it is closed", () => first.closeCode === 1012);
    expect(problemOf(await stage.ask("/g/room/A/v1/changes", { headers: UPGRADE }))).toBe("503 stopped");
    const second = await listen(stage, "/g/room/v1/changes");
    await stage.put("key", "1");
    await hears(stage, second, "B");
  });

  it("a v1/changes socket closes if its member's Raft node fails to start, and reconnects at the next member", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.evict();
    await stage.inside("A", ({ storage }) => void storage.sql.exec("UPDATE hard_state SET term = term + 1"));
    const first = await listen(stage, "/g/room/v1/changes");
    expect(await stage.get("key")).toBe("1");
    await until("it is closed", () => first.closeCode === 1012);
    await stage.kill("A");
    expect(problemOf(await stage.ask("/g/room/A/v1/changes", { headers: UPGRADE }))).toBe(
      "500 storage-damaged",
    );
    const second = await listen(stage, "/g/room/v1/changes");
    await stage.put("key", "2");
    await hears(stage, second, "B");
  });

  it("v1/changes accepts any valid token, also as ?token=, but no foreign origin and no plain HTTP request", async () => {
    const token = "shop-".repeat(6);
    const settings = {
      RAFT_TOKEN: `shop ${token} read:shop/`,
      RAFT_ALLOW_ORIGIN: "https://app.example",
      RAFT_HOST_NAME: new URL(ORIGIN).hostname,
    };
    const stage = new Stage({ settings });
    const path = `/g/room/v1/changes?token=${token}`;
    expect(problemOf(await stage.ask("/g/room/v1/changes", { headers: UPGRADE }))).toBe("401 unauthorized");
    const foreign = { ...UPGRADE, origin: "https://other.example" };
    expect(problemOf(await stage.ask(path, { headers: foreign }))).toBe("403 cross-site");
    expect(problemOf(await stage.ask(path))).toBe("426 upgrade-required");
    expect(problemOf(await stage.ask(path, { method: "POST" }))).toBe("405 method-not-allowed");
    expect(stage.calls).toEqual([]);
    for (const headers of [{}, { origin: ORIGIN }, { origin: "https://app.example" }])
      expect((await listen(stage, path, headers)).index).toBe(0);
  });
});
