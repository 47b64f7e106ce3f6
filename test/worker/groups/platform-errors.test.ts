import { describe, expect, it, vi } from "vitest";
import { counter, problemOf, Stage } from "../support/stage.ts";

const PUT = { method: "PUT", body: "2" };

/** Creates Cloudflare's overload error. Each test passes a different reason, because an isolate logs each reason only once. */
const overloaded = (why: string) =>
  Object.assign(new Error(`Durable Object is overloaded. ${why}`), { overloaded: true });

function refuse(stage: Pick<Stage, "intercept" | "calls">, members: string, error: Error): void {
  stage.calls.length = 0;
  stage.intercept = ({ to }, send) => (members.includes(to) ? Promise.reject(error) : send());
}

describe.concurrent("a group that the platform refuses", () => {
  // Vitest clears a spy's calls before each test, also while concurrent tests are running.
  const logged: string[] = [];
  vi.spyOn(console, "error").mockImplementation((line) => logged.push(line));

  it.each([
    ["overloaded", overloaded("Too many requests queued.")],
    ["limit", new Error("Exceeded the account's spending cap for Durable Objects.")],
  ])(
    "when Cloudflare rejects a group's requests, each member is tried once and the reason is returned: %s",
    async (platform, error) => {
      const stage = new Stage();
      refuse(stage, "ABC", error);
      for (const [init, outcome] of [
        [PUT, "unknown"],
        [{}, "none"],
      ] as const) {
        const detail = expect.stringContaining(error.message);
        const reply = await stage.ask("/g/room/v1/kv/key", init);
        expect(reply.json()).toMatchObject({
          code: "node-unreachable",
          status: 503,
          outcome,
          platform,
          detail,
        });
        expect(stage.takeAsked()).toBe("ABC");
      }
      expect((await stage.ask("/g/room/B/status")).text).toContain(error.message);
      expect(logged.filter((line) => line.includes(error.message))).toHaveLength(1);
    },
  );

  it("a call through `getByName` tries each overloaded member once, and rejects with Cloudflare's reason", async () => {
    const stage = new Stage({ machine: counter });
    refuse(stage, "ABC", overloaded("Too much data queued."));
    await expect(stage.groups.getByName("room").add(1)).rejects.toMatchObject({
      message: expect.stringContaining("Too much data queued."),
      details: { outcome: "unknown", platform: "overloaded" },
    });
    expect(stage.takeAsked()).toBe("ABC");
  });

  it("the followers serve a group whose leader is overloaded but running, and back off from that leader", async () => {
    const stage = new Stage({
      settings: { RAFT_QUIESCE_AFTER: "60000", RAFT_ELECTION_TIMEOUT: "1000-1500", RAFT_HEARTBEAT: "100" },
    });
    await stage.put("key", "1", "/g/room/A");
    expect((await stage.status("B")).leader).toBe("A");
    refuse(stage, "A", overloaded("Requests queued for too long."));
    await stage.put("key?timeout=30s", "2");
    const callsOf = (caller: string) =>
      stage.calls.filter(({ from, to }) => from === caller && to === "A").length;
    expect(callsOf("Worker")).toBe(1);
    expect(Math.max(callsOf("B"), callsOf("C"))).toBeLessThan(12);
    stage.calls.length = 0;
    const { warning } = (await stage.ask("/g/room/health")).json<{ warning: string }>();
    expect(warning).toContain("member A");
    expect(callsOf("Worker")).toBeLessThan(2);
    refuse(stage, "", overloaded(""));
    await stage.chaos("stop", "A", "B", "C");
  });

  it("a member without data backs off from overloaded peers", async () => {
    const stage = new Stage();
    refuse(stage, "BC", overloaded("Too many requests for the same object within a 10 second window."));
    const reply = await stage.ask("/g/room/v1/kv/key?timeout=1400ms");
    expect(reply.text).toContain("within a 10 second window");
    expect(stage.calls.filter(({ from, to }) => from === "A" && to === "B").length).toBeLessThan(4);
  });

  it("a Cloudflare storage limit is named in the error, and the member is not retried", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.evict();
    for (const id of ["A", "B", "C"] as const)
      await stage.inside(id, ({ storage: { sql } }) => {
        const exec = sql.exec.bind(sql);
        sql.exec = (query, ...bindings) => {
          if (query.includes("FROM meta"))
            throw new Error("Exceeded allowed rows read in Durable Objects free tier.");
          return exec(query, ...bindings);
        };
      });
    stage.takeAsked();
    const reply = await stage.ask("/g/room/v1/kv/key", PUT);
    expect([problemOf(reply), stage.takeAsked()]).toEqual(["503 platform-limit", "ABC"]);
    expect(reply.json()).toMatchObject({ outcome: "none", detail: expect.stringContaining("free tier") });
  });
});
