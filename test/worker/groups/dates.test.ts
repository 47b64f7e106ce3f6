import { describe, expect, it } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import type { IdempotencyKey } from "../../../shared/protocol/idempotency-key.ts";
import { createIdempotencyKey, timeoutWithCall } from "../../../shared/protocol/idempotency-key.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

const HOUR_MS = 3_600_000;

describe.concurrent("a call whose id has expired because the Worker's clock is an hour behind", () => {
  it("if the Worker's clock is an hour behind, its expired call is retried with a new idempotency key and uses one log entry", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await room.add(1);
    const before = (await stage.status("A")).commitIndex;
    let isFirst = true;
    stage.intercept = ({ method, args }, send) => {
      if (method !== "raftAsk" || !isFirst) return send();
      isFirst = false;
      Object.assign((args[0] as { call: object }).call, { until: Date.now() - HOUR_MS });
      return send();
    };
    expect(await room.add(1)).toBe(2);
    expect((await stage.status("A")).commitIndex).toBe(before + 1);
  });

  it("if the Worker's clock is an hour behind, its expired HTTP write is retried with a new idempotency key", async () => {
    const stage = new Stage();
    await stage.put("other", "1");
    stage.intercept = ({ method, args }, send) => {
      if (method !== "fetch") return send();
      (args[0] as Request).headers.set("raft-lite-call", `old ${Date.now() - HOUR_MS}`);
      stage.intercept = (_, next) => next();
      return send();
    };
    await stage.put("key?cas=0", "1");
  });
});

describe.concurrent("an idempotency key supplied by the client", () => {
  const put = (stage: Stage, base: string, timeout: string) =>
    stage.ask(`${base}/v1/kv/key?cas=0&timeout=${timeout}`, { method: "PUT", body: "1" });

  it.each(["/g/room", "/g/room/B"])(
    "a write to %s with the client's idempotency key takes effect once, and members get that id in a header",
    async (base) => {
      const stage = new Stage();
      const call = createIdempotencyKey(Date.now() + 60_000);
      for (const _ of [1, 2]) {
        const { text, headers } = await put(stage, base, timeoutWithCall(20_000, call));
        expect([text.trim(), headers.has("raft-time")]).toEqual(["true", true]);
      }
      const { url, headers } = stage.calls.find(({ method }) => method === "fetch")!.args[0] as Request;
      expect(new URL(url).searchParams.get("timeout")).toMatch(/^\d+$/);
      expect(headers.get("raft-lite-call")).toBe(`${call.id} ${call.until}`);
    },
  );

  it.each(["none", "unknown"])(
    "a write whose client-supplied idempotency key has expired gets no new id, and fails with the outcome %s",
    async (outcome) => {
      const stage = new Stage();
      await stage.put("other", "1", "/g/room/B");
      stage.intercept = ({ from, to }, send) =>
        outcome === "unknown" && from === "Worker" && to === "A" ? Promise.reject(new Error("lost")) : send();
      const reply = await put(
        stage,
        "/g/room",
        timeoutWithCall(20_000, createIdempotencyKey(Date.now() - HOUR_MS)),
      );
      expect(problemOf(reply)).toBe("503 call-expired");
      expect(reply.json()).toMatchObject({ outcome });
      expect(Number(reply.headers.get("raft-time"))).toBeGreaterThan(Date.now() - HOUR_MS / 2);
      expect(await stage.get("key")).toBeNull();
    },
  );
});

describe.concurrent("a group deletion with a client's idempotency key", () => {
  const remove = (stage: Stage, call: IdempotencyKey) =>
    stage.ask(`/g/room?timeout=${timeoutWithCall(20_000, call)}`, { method: "DELETE" });

  it("a group deletion that is resent with the same idempotency key does not erase later writes", async () => {
    const stage = new Stage();
    const call = createIdempotencyKey(Date.now() + 60_000);
    await remove(stage, call);
    await stage.put("key", "1");
    const { headers, json } = await remove(stage, call);
    expect([json(), headers.has("raft-time")]).toEqual([{ deleted: true }, true]);
    expect(await stage.get("key")).toBe("1");
  });

  it("a group deletion with an expired idempotency key fails, and the response has a raft-time header", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    const reply = await remove(stage, createIdempotencyKey(Date.now() - HOUR_MS));
    expect([problemOf(reply), reply.headers.has("raft-time")]).toEqual(["503 call-expired", true]);
    expect(await stage.get("key")).toBe("1");
  });
});

const strict = defineStateMachine({
  initial: () => ({}),
  commands: {
    refuse(_, { code, status }: { code: string; status: number }) {
      throw new RaftLiteError(code, "no", { status });
    },
  },
});

it.concurrent.each([
  ["forbidden", 403],
  ["overloaded", 429],
  ["overloaded", 503],
])(
  "an application error %s with status %d has a raft-time header, and is not retried at another member",
  async (code, status) => {
    const stage = new Stage({ machine: strict });
    const body = JSON.stringify({ cmd: `refuse ${JSON.stringify({ code, status })}` });
    // Create the group with a separate request, because that can take so long that the Worker tries another member.
    await stage.ask("/g/room/A/command", { method: "POST", body });
    stage.takeAsked();
    const reply = await stage.ask("/g/room/command", { method: "POST", body });
    expect([problemOf(reply), stage.takeAsked()]).toEqual([`${status} ${code}`, "A"]);
    await expect(stage.groups.getByName("room").refuse({ code, status })).rejects.toMatchObject({ code });
    expect(stage.takeAsked()).toBe("A");
  },
);
