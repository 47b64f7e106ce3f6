import { describe, expect, it, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { WATCH_HEADER } from "../../../worker/http/headers.ts";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import type { MemberClass } from "../support/stage.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

const readRuns = new Map<string, number>();

const board = defineObject({
  remote: true,
  initial: () => ({ notes: new Map<string, unknown>(), queue: [3, 1, 2] }),
  commands: { put: (state, [key, value]: [string, unknown]) => void state.notes.set(key, value) },
  reads: {
    note(state, key: string) {
      readRuns.set(key, (readRuns.get(key) ?? 0) + 1);
      const note = state.notes.get(key);
      if (note === "secret") throw new RaftLiteError("private", "not for you", { status: 403 });
      if (note === "broken") throw new TypeError("a bug in a read");
      return note;
    },
    echo: (state, value: unknown) => [value, state.notes.size],
    reversed: (state, _watcher: number) => [state.queue.reverse(), state.notes.size],
    sorted: (state) => [state.queue.sort(), state.notes.size],
    queue: (state) => [state.queue, state.notes.size],
  },
});

async function listen(opening: Promise<Response>) {
  const reply = await opening;
  expect(reply.status).toBe(101);
  const socket = reply.webSocket!;
  const heard = {
    socket,
    messages: [] as string[],
    closeCode: 0,
    /** Waits for the given number of messages, and asserts that they equal `messages`. */
    async expect(...messages: string[]): Promise<void> {
      await until(`${messages.length} messages are there`, () => heard.messages.length >= messages.length);
      expect(heard.messages.splice(0)).toEqual(messages);
    },
  };
  socket.addEventListener("message", ({ data }) => void heard.messages.push(data));
  socket.addEventListener("close", ({ code }) => {
    heard.closeCode = code;
  });
  socket.accept();
  return heard;
}

function staged() {
  const stage = new Stage({ machine: board });
  return { stage, groups: stage.groups, room: stage.groups.getByName("room") };
}

describe.concurrent("watch", () => {
  it("a watch creates no group, sends only changed results, and continues after evictions and a deletion", async () => {
    const { stage, groups, room } = staged();
    const socket = await listen(groups.watch("room", "note", "a"));
    await socket.expect('{"value":null}');
    for (const id of ids) expect(await stage.stored(id)).toEqual([]);
    await room.put(["a", new Map([[1n, new Date(0)]])]);
    await socket.expect('{"value":[["1","1970-01-01T00:00:00.000Z"]]}');
    await stage.evict();
    await room.put(["other", 1]);
    await stage.evict();
    await room.put(["a", 2]);
    await socket.expect('{"value":2}');
    await groups.delete("room");
    await socket.expect('{"value":null}');
  });

  it("watches whose reads mutate the state stay isolated, even when they need several event loop turns", async () => {
    const { groups, room } = staged();
    await room.put(["long", "x".repeat(1_000_000)]);
    const sockets = await Promise.all(
      Array.from({ length: 14 }, (_, at) => listen(groups.watch("room", "reversed", at))),
    );
    await room.put(["short", 1]);
    for (const socket of sockets) await socket.expect('{"value":[[2,1,3],1]}', '{"value":[[2,1,3],2]}');
  });

  it("a watch socket answers ping without waking its Durable Object", async () => {
    const { stage, groups } = staged();
    const socket = await listen(groups.watch("room", "note", "b"));
    await stage.evict();
    for (const id of ids) stage.broken.add(id);
    socket.socket.send("ping");
    await socket.expect('{"value":null}', "pong");
  });

  it("watches of the same read share one evaluation per change, and no read sees another read's mutations", async () => {
    const { stage, groups, room } = staged();
    await room.put(["c", 1]);
    const same = await Promise.all([1, 2, 3].map(() => listen(groups.watch("room", "note", "c"))));
    await stage.silence();
    readRuns.delete("c");
    await room.put(["c", 2]);
    for (const socket of same) await socket.expect('{"value":1}', '{"value":2}');
    expect(readRuns.get("c")).toBe(1);
    const all = [
      await listen(groups.watch("room", "queue")),
      await listen(groups.watch("room", "sorted")),
      await listen(groups.watch("room", "queue", ...([0] as unknown as []))),
    ];
    await room.put(["d", 1]);
    for (const [at, order] of ["3,1,2", "1,2,3", "3,1,2"].entries())
      await all[at]!.expect(`{"value":[[${order}],1]}`, `{"value":[[${order}],2]}`);
  });

  // It runs alone, because the start of any other test restores its spy.
  it("a watch sends a failed read's error code, logs unexpected errors, and continues", {
    concurrent: false,
  }, async () => {
    const { groups, room } = staged();
    const logged = vi.spyOn(console, "error");
    await room.put(["e", "secret"]);
    const socket = await listen(groups.watch("room", "note", "e"));
    await socket.expect('{"error":{"code":"private"}}');
    await room.put(["e", "broken"]);
    await socket.expect('{"error":{"code":"read-failed"}}');
    expect(logged.mock.calls.join()).toMatch(/\/room.*a bug in a read at /);
    await room.put(["e", 1]);
    await socket.expect('{"value":1}');
  });

  it("a watch closes when its member stops, and reconnects at another member with the latest value", async () => {
    const { stage, groups, room } = staged();
    const first = await listen(groups.watch("room", "note", "f"));
    await room.put(["f", 1]);
    await stage.chaos("stop", "A");
    await until("the socket is closed", () => first.closeCode === 1012);
    const second = await listen(groups.watch("room", "note", "f"));
    await second.expect('{"value":1}');
    await room.put(["f", 2]);
    await second.expect('{"value":2}');
  });

  it("a watch never sends a state older than its last message", async () => {
    const { stage, groups, room } = staged();
    await room.put(["g", 1]);
    const socket = await listen(groups.watch("room", "note", "g"));
    // Edit the socket's attachment, as if the member had applied one more entry before a restart.
    // On a slow machine the socket may be at any member.
    for (const id of ["A", "B", "C"] as const) {
      await stage.inside(id, (state) => {
        for (const own of state.getWebSockets()) {
          const attachment = own.deserializeAttachment();
          own.serializeAttachment({ ...attachment, index: attachment.index + 1 });
        }
      });
    }
    await room.put(["g", 2]);
    await stage.silence();
    await room.put(["g", 3]);
    await socket.expect('{"value":1}', '{"value":3}');
  });

  it("a watch works with defineStateMachine, alongside v1/changes", async () => {
    const { groups } = new Stage({ machine: counter });
    const watch = await listen(groups.watch("room", "count"));
    const changes = await listen(
      groups.fetch(new Request("http://worker/g/room/v1/changes", { headers: { upgrade: "websocket" } })),
    );
    await groups.getByName("room").add(5);
    await watch.expect('{"value":0}', '{"value":5}');
    await until("the other socket has heard of it", () => changes.messages.length > 1);
    for (const message of changes.messages) expect(message).toMatch(/^{"index":\d+}$/);
  });

  it("a watch's argument survives an eviction unchanged, up to the size limit of a WebSocket attachment", async () => {
    const { stage, groups, room } = staged();
    const long = "x".repeat(1800);
    const socket = await listen(groups.watch("room", "echo", new Set([5n, "é😀\n", long])));
    await stage.evict();
    await room.put(["h", 1]);
    await socket.expect(...[0, 1].map((size) => `{"value":[["5","é😀\\n","${long}"],${size}]}`));
  });

  it("an invalid watch gets problem details, and no member is contacted", async () => {
    const { stage, groups } = staged();
    const replies = await Promise.all([
      groups.watch("", "queue"),
      groups.watch("room", "constructor" as "queue"),
      groups.watch("room", "echo", () => 1),
      groups.watch("room", "echo", "x".repeat(2000)),
    ]);
    const problems = replies.map(
      async (reply) => `${reply.status} ${(await reply.json<{ code: string }>()).code}`,
    );
    expect(await Promise.all(problems)).toEqual([
      "400 bad-group-name",
      "400 unknown-command",
      "400 bad-argument",
      "400 bad-argument",
    ]);
    expect(stage.calls).toEqual([]);
  });

  it("a watcher that is behind with its acknowledgements skips results, and then gets the newest", async () => {
    const { groups, stage, room } = staged();
    const open = (protocols: string) =>
      listen(
        groups.fetch(
          new Request(`http://worker/g/room/v1/object/note?argument="i"`, {
            headers: { upgrade: "websocket", "sec-websocket-protocol": protocols },
          }),
        ),
      );
    const notes = [..."abcde"].map((letter) => letter.repeat(20_000));
    const texts = notes.map((result) => JSON.stringify({ result }));
    await room.put(["i", notes[0]]);
    const [stalled, released] = [await open("raft-lite, raft-lite.acks"), await open("raft-lite")];
    await released.expect(texts[0]!);
    for (let at = 1; at < notes.length; at++) {
      await room.put(["i", notes[at]]);
      await released.expect(texts[at]!);
    }
    for (const noise of ["ack x", "ack -5", "hello"]) stalled.socket.send(noise);
    await stage.evict();
    await stalled.expect(texts[0]!, texts[1]!);
    stage.calls.length = 0;
    stalled.socket.send(`ack ${2 * texts[0]!.length}`);
    await stalled.expect(texts[4]!);
    // The member has served the result alone: the group is still quiesced.
    expect(stage.calls).toEqual([]);

    // The read has already run at the newest index for the other socket, and must run again.
    for (const at of [0, 1, 2]) {
      await room.put(["i", notes[at]]);
      await released.expect(texts[at]!);
    }
    stalled.socket.send(`ack ${2 * texts[0]!.length}`);
    await stalled.expect(texts[0]!, texts[2]!);
  });

  it("the internal watch route is closed to external requests", async () => {
    const { stage } = staged();
    const headers = { upgrade: "websocket", [WATCH_HEADER]: '["queue",0]' };
    for (const path of ["/raft/watch", "/A/raft/watch", "/A//raft/watch", "/A/v1/../raft/watch"])
      expect(problemOf(await stage.ask(`/g/room${path}`, { headers }))).toBe("403 raft-routes-closed");
    expect(stage.calls).toEqual([]);
  });
});

describe.concurrent("a member's class with its own webSocketMessage", { tags: "long" }, () => {
  const notes = [..."abcdef"].map((letter) => letter.repeat(20_000));
  const texts = notes.map((result) => JSON.stringify({ result }));
  const echo = (socket: WebSocket, message: unknown) => socket.send(`echo ${message}`);

  /** Opens a watch that offers acknowledgements. `write` resolves when the member has run the watched read. */
  async function watched(extend: (Member: MemberClass) => MemberClass) {
    const stage = new Stage({ machine: board, extend });
    const room = stage.groups.getByName("room");
    await room.put(["own", notes[0]]);
    const headers = { upgrade: "websocket", "sec-websocket-protocol": "raft-lite, raft-lite.acks" };
    const url = 'http://worker/g/room/v1/object/note?argument="own"';
    const watcher = await listen(stage.groups.fetch(new Request(url, { headers })));
    const witness = await listen(stage.groups.watch("room", "note", "own"));
    await witness.expect(JSON.stringify({ value: notes[0] }));
    async function write(...places: number[]): Promise<void> {
      for (const at of places) {
        await room.put(["own", notes[at]]);
        await witness.expect(JSON.stringify({ value: notes[at] }));
      }
    }
    const acknowledge = (count: number) => watcher.socket.send(`ack ${count * texts[0]!.length}`);
    return { stage, watcher, write, acknowledge };
  }

  it.for([false, true])(
    "a method gets all messages but acknowledgements (calls super: %s)",
    async (callsSuper) => {
      const { stage, watcher, write, acknowledge } = await watched(
        (Member) =>
          class extends Member {
            override webSocketMessage(socket: WebSocket, message: unknown): void {
              if (callsSuper) super.webSocketMessage(socket, message);
              echo(socket, message);
            }
          },
      );
      await write(1, 2, 3);
      await stage.evict();
      await watcher.expect(texts[0]!, texts[1]!);
      acknowledge(2);
      await watcher.expect(texts[3]!);
      watcher.socket.send("hello");
      await watcher.expect("echo hello");
    },
  );

  it("with a class field that swallows acknowledgements, no result is held back", async () => {
    const { stage, watcher, write } = await watched(
      (Member) =>
        class extends Member {
          override webSocketMessage = () => undefined;
        },
    );
    await write(1, 2);
    await stage.evict();
    await write(3, 4, 5);
    await watcher.expect(...texts);
  });

  it("with a wrapper that passes messages on, results are held back from the first acknowledgement on", async () => {
    const { stage, watcher, write, acknowledge } = await watched(
      (Member) =>
        class extends Member {
          constructor(state: object, env: object) {
            super(state, env);
            const wrapped = this.webSocketMessage;
            this.webSocketMessage = (socket, message) => {
              wrapped.call(this, socket, message);
              echo(socket, "passed on");
            };
          }
        },
    );
    acknowledge(1);
    await watcher.expect(texts[0]!, "echo passed on");
    await stage.evict();
    await write(1, 2, 3, 4);
    await watcher.expect(texts[1]!, texts[2]!);
    acknowledge(2);
    await until("the newest result is there", () => watcher.messages.includes(texts[4]!));
    expect(watcher.messages).not.toContain(texts[3]);
  });
});
