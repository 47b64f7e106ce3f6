import { describe, expect, it } from "vitest";
import { createCallId, timeoutWithCall } from "../../../shared/call-id.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

const HOUR_MS = 3_600_000;

describe.concurrent("a call that the Worker has dated an hour too early", () => {
  it("is replaced by a new one, which takes one entry", async () => {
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

  it("is replaced by HTTP too", async () => {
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

describe.concurrent("a client's own call", () => {
  const put = (stage: Stage, base: string, timeout: string) =>
    stage.ask(`${base}/v1/kv/key?cas=0&timeout=${timeout}`, { method: "PUT", body: "1" });

  it.each(["/g/room", "/g/room/B"])(
    "takes effect once at %s, and reaches members in a header",
    async (base) => {
      const stage = new Stage();
      const call = createCallId(Date.now() + 60_000);
      for (const _ of [1, 2]) {
        const { text, headers } = await put(stage, base, timeoutWithCall(20_000, call));
        expect([text.trim(), headers.has("raft-time")]).toEqual(["true", true]);
      }
      const { url, headers } = stage.calls.find(({ method }) => method === "fetch")!.args[0] as Request;
      expect(new URL(url).searchParams.get("timeout")).toMatch(/^\d+$/);
      expect(headers.get("raft-lite-call")).toBe(`${call.id} ${call.until}`);
    },
  );

  it.each(["none", "unknown"])("is not dated anew, and expires with the outcome %s", async (outcome) => {
    const stage = new Stage();
    await stage.put("other", "1", "/g/room/B");
    stage.intercept = ({ from, to }, send) =>
      outcome === "unknown" && from === "Worker" && to === "A" ? Promise.reject(new Error("lost")) : send();
    const reply = await put(stage, "/g/room", timeoutWithCall(20_000, createCallId(Date.now() - HOUR_MS)));
    expect(problemOf(reply)).toBe("503 call-expired");
    expect(reply.json()).toMatchObject({ outcome });
    expect(Number(reply.headers.get("raft-time"))).toBeGreaterThan(Date.now() - HOUR_MS / 2);
    expect(await stage.get("key")).toBeNull();
  });
});
