import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { readConfig } from "../../../worker/config/config.ts";
import { LEADER_LOOKUP_MS, LEADER_RECHECK_MS } from "../../../worker/config/defaults.ts";
import { Front } from "../../../worker/front/front.ts";
import { LEADER_HEADER } from "../../../worker/http/headers.ts";

/** The front of a Durable Object A and the machines B and C. It has learned that B leads, and no peer's RPC passes it. */
async function mixedFront() {
  const settings = { RAFT_NODES: "A=do,B=https://b.example,C=https://c.example", RAFT_SECRET: "s3cret" };
  const cluster = {
    leader: "B",
    /** Replaces the responses of B. */
    atB: null as (() => Response) | null,
    lookUp: vi.fn((): Promise<string> => Promise.resolve(cluster.leader)),
    asked: [] as string[],
    ask: (method: string, path = "/v1/kv/k", headers = {}) =>
      front.handle(new Request(`http://h${path}`, { method, headers })),
    write: async () => await (await cluster.ask("PUT")).text(),
  };
  const front: Front = new Front(
    readConfig(settings),
    async ({ id }, { url }) => {
      if (!url.endsWith("/health")) cluster.asked.push(id);
      if (id === "A") return new Response(id, { headers: { [LEADER_HEADER]: cluster.leader } });
      return (id === "B" && cluster.atB?.()) || new Response(id);
    },
    { path: "", routes: ["tally"] },
    cluster.lookUp,
  );
  await cluster.ask("GET");
  cluster.asked.length = 0;
  return cluster;
}

function problem(status: number, body: object): () => Response {
  return () =>
    new Response(JSON.stringify(body), { status, headers: { "content-type": "application/problem+json" } });
}

const page = (status: number) => () => new Response("<html>down</html>", { status });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe.each([
  ...[502, 503, 504, 520, 521, 522, 523, 524, 525, 526, 530].map(
    (status) => [`${status}`, page(status)] as const,
  ),
  ["502 with problem details", problem(502, { title: "Bad gateway" })] as const,
])("a machine whose gateway responds %s", (_, down) => {
  it.each(["GET", "HEAD"])("a %s fails over", async (method) => {
    const cluster = await mixedFront();
    cluster.atB = down;
    expect((await cluster.ask(method)).status).toBe(200);
    expect(cluster.asked).toEqual(["B", "A"]);
  });

  it("a write is not repeated, and later writes avoid the machine until it is healthy", async () => {
    const cluster = await mixedFront();
    cluster.atB = down;
    const reply = await cluster.ask("PUT");
    expect(await reply.json()).toMatchObject({ status: 503, code: "node-unreachable", outcome: "unknown" });
    expect(cluster.asked).toEqual(["B"]);
    for (let n = 0; n < 3; n++) {
      expect(await cluster.write()).toBe("A");
      await vi.advanceTimersByTimeAsync(LEADER_RECHECK_MS);
    }
    cluster.atB = null;
    await cluster.write();
    await vi.advanceTimersByTimeAsync(0);
    expect(await cluster.write()).toBe("B");
  });
});

it("a request that names a dead machine goes to no other node, and a Go client gets 500", async () => {
  const cluster = await mixedFront();
  cluster.atB = page(521);
  const reply = await cluster.ask("GET", "/B/status", { "user-agent": "Go-http-client/2.0" });
  expect(await reply.json()).toMatchObject({ status: 500, detail: expect.stringContaining("521") });
  expect(cluster.asked).toEqual(["B"]);
});

it("a machine's own 502 is passed on, and is not a failure", async () => {
  const cluster = await mixedFront();
  cluster.atB = problem(502, { code: "node-unreachable" });
  expect(await (await cluster.ask("GET", "/v1/observe?node=C")).json()).toEqual({ code: "node-unreachable" });
  cluster.atB = null;
  expect(await cluster.write()).toBe("B");
});

it("a custom route's 502 is passed on, but may be a gateway's, so a read fails over", async () => {
  for (const [method, text] of [
    ["PUT", "<html>down</html>"],
    ["GET", "A"],
  ] as const) {
    const cluster = await mixedFront();
    cluster.atB = page(502);
    expect(await (await cluster.ask(method, "/tally")).text()).toBe(text);
    expect(await cluster.write()).toBe("A");
  }
});

it("an idle isolate sends no write to a machine that has died and was replaced meanwhile", async () => {
  const cluster = await mixedFront();
  Object.assign(cluster, { leader: "C", atB: page(521) });
  await vi.advanceTimersByTimeAsync(LEADER_RECHECK_MS);
  expect(await cluster.write()).toBe("C");
});

it("a write goes to the known leader if the Durable Object does not answer the lookup", async () => {
  const cluster = await mixedFront();
  cluster.lookUp.mockReturnValue(new Promise(() => undefined));
  await vi.advanceTimersByTimeAsync(LEADER_RECHECK_MS);
  const written = cluster.write();
  await vi.advanceTimersByTimeAsync(LEADER_LOOKUP_MS);
  expect(await written).toBe("B");
  for (let n = 0; n < 5; n++) expect(await cluster.write()).toBe("B");
  expect(cluster.lookUp).toHaveBeenCalledTimes(2);
});

it("a busy isolate follows a transfer between machines, with one lookup in each interval", async () => {
  const cluster = await mixedFront();
  cluster.leader = "C";
  for (let n = 0; n < 15; n++) {
    await cluster.write();
    await vi.advanceTimersByTimeAsync(LEADER_RECHECK_MS / 10);
  }
  expect(cluster.asked.join("")).toMatch(/^B+C+$/);
  expect(cluster.lookUp).toHaveBeenCalledTimes(1);
});

it("reads at a machine do not call the Durable Object", async () => {
  const cluster = await mixedFront();
  await vi.advanceTimersByTimeAsync(LEADER_RECHECK_MS);
  await cluster.ask("GET");
  expect([cluster.asked, cluster.lookUp.mock.calls]).toEqual([["B"], []]);
});

describe("a machine that finds no leader", () => {
  it.each([
    ["none", "/v1/kv/k", ["B", "A"]],
    ["unknown", "/v1/kv/k", ["B"]],
    ["none", "/tally", ["B"]],
  ])("with the outcome %s, a write to %s reaches %j", async (outcome, path, asked) => {
    const cluster = await mixedFront();
    cluster.atB = problem(503, { code: "no-leader", outcome });
    expect((await cluster.ask("PUT", path)).status).toBe(asked.length === 2 ? 200 : 503);
    expect(cluster.asked).toEqual(asked);
  });
});
