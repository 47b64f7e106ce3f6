import { runInDurableObject } from "cloudflare:test";
import { DurableObject } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import { GRANT_HEADER } from "../../shared/http/access/limited-grant.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import type { Settings } from "../../worker/config/settings.ts";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { POLLING, until } from "../support/until.ts";
import { ORIGIN, testEnv } from "./support/cluster.ts";
import { counter, Stage } from "./support/stage.ts";

const machine = defineObject({
  remote: true,
  initial: () => ({ cards: [] as string[] }),
  commands: { pay: (state) => state.cards.push("4111") },
  reads: { count: (state) => state.cards.length },
});

/** Lets each request choose the result of `authorize`. */
const authorize = ({ headers }: Request) => JSON.parse(headers.get("result")!) as boolean;

/** Sends a request such as `GET /status`. Resolves with `served`, or with the error's status and code. */
type Ask = (line: string, result: unknown, headers?: Record<string, string>) => Promise<string>;

function askerOf(base: string, fetch: (request: Request) => Promise<Response>): Ask {
  return async (line, result, headers) => {
    const [method, path = ""] = line.split(" ") as [string, string?];
    const init = { method, headers: { result: JSON.stringify(result), ...headers } };
    const reply = await fetch(new Request(`${ORIGIN}${base}${path}`, init));
    const body = new TextDecoder().decode(await reply.arrayBuffer());
    return reply.ok ? "served" : `${reply.status} ${JSON.parse(body).code}`;
  };
}

const OPERATOR_READS = ["/v1/backup", "/status", "/v1/members", "/v1/observe", "/v1/status/peers"];
const OPERATOR_ROUTES = [
  ...OPERATOR_READS.map((path) => `GET ${path}`),
  "POST /command",
  "POST /client",
  "POST /v1/operator/raft/transfer-leader",
];
const CREDENTIAL = { authorization: "Bearer s3cret" };

describe("`authorize` of groups", () => {
  const open = (options: ConstructorParameters<typeof Stage<typeof machine | typeof counter>>[0]) =>
    askerOf("/g/room", new Stage({ ...options, authorize }).groups.fetch);

  it('opens only methods, /health and chaos with true, and the rest with "all"', async () => {
    const ask = open({ machine });
    // A member is unhealthy during an election.
    for (const line of ["POST /v1/object/pay", "GET /health", "GET /B/health", "GET /A/chaos", "GET /ui"])
      await expect.poll(() => ask(line, true), { ...POLLING, message: line }).toBe("served");
    const others = ["DELETE", "GET /B/v1/backup", "GET /metrics", "GET /v1/changes", "POST /health"];
    const lookalikes = ["GET /A/chaos/../v1/backup", "GET /v1/kv/chaos", "GET /v1/kv/health"];
    for (const line of [...OPERATOR_ROUTES, ...others, ...lookalikes])
      for (const result of [true, { name: "ann" }])
        expect(await ask(line, result), line).toBe("403 forbidden");
    for (const line of ["POST /v1/object/count", ...OPERATOR_READS.map((path) => `GET ${path}`), "DELETE"])
      await expect.poll(() => ask(line, "all"), { ...POLLING, message: line }).toBe("served");
  });

  it("limits the callers of a state machine too", async () => {
    expect(await open({ machine: counter })("DELETE", true)).toBe("403 forbidden");
  });

  it("must not return another string", async () => {
    const ask = open({ machine });
    for (const line of ["POST /v1/object/pay", "GET /health", "DELETE"])
      expect(await ask(line, "ALL"), line).toBe("500 bad-configuration");
  });

  it("sets no limit for a key-value store, or for a caller with the token or the secret", async () => {
    for (const result of [true, "ann"]) expect(await open({})("PUT /v1/kv/x", result)).toBe("served");
    for (const settings of [{ RAFT_TOKEN: "s3cret" }, { RAFT_SECRET: "s3cret" }])
      expect(await open({ machine, settings })("DELETE", true, CREDENTIAL)).toBe("served");
  });
});

describe("`authorize` of a cluster", () => {
  const fetch = ({ url }: Request) => (url.endsWith("/v1/kv/own") ? new Response("own") : undefined);
  const WithObject = createRaftObject(DurableObject, { stateMachine: () => machine.create(), fetch });
  const WithStore = createRaftObject(DurableObject, { fetch });

  /** Runs a cluster of the one node `id` behind a Worker. */
  function withCluster(
    id: string,
    Node: typeof WithObject | typeof WithStore,
    settings: Settings,
    work: (ask: Ask) => Promise<void>,
  ): Promise<void> {
    return runInDurableObject(testEnv.PLAIN.getByName(id), async (_, state) => {
      const vars = { RAFT_NODES: `${id}=do`, RAFT_CHAOS: "1", ...settings };
      const node = new Node(state as never, { ...vars, RAFT: testEnv.RAFT } as never);
      const env = { ...vars, RAFT: { getByName: () => node } };
      const worker = createRaftWorker({ path: "/db", authorize });
      const ask = askerOf("/db", (request) => worker.fetch(request, env));
      await until("it serves", async () => (await ask("GET /health", false)) === "served" || undefined);
      try {
        await work(ask);
      } finally {
        expect(await ask(`POST /${id}/chaos/stop`, true, CREDENTIAL)).toBe("served");
      }
    });
  }

  it('opens only methods and own routes with true, and the rest with "all"', async () => {
    await withCluster("limited", WithObject, {}, async (ask) => {
      for (const line of ["POST /v1/object/pay", "POST /limited/v1/object/count", "GET /v1/kv/own"]) {
        expect(await ask(line, true), line).toBe("served");
        expect(await ask(line, "ann"), line).toBe("500 bad-configuration");
      }
      for (const line of [...OPERATOR_ROUTES, "GET /limited/v1/backup/", "DELETE /v1/members/other"])
        for (const headers of [{}, { [GRANT_HEADER]: "all" }])
          expect(await ask(line, true, headers), line).toBe("403 forbidden");
      for (const path of OPERATOR_READS) expect(await ask(`GET ${path}`, "all"), path).toBe("served");
    });
  });

  it("sets no limit for a key-value store, or beside a token", async () => {
    await withCluster("store", WithStore, {}, async (ask) => {
      for (const result of [true, "ann"]) expect(await ask("GET /v1/backup", result)).toBe("served");
    });
    await withCluster("token", WithObject, { RAFT_TOKEN: "s3cret" }, async (ask) => {
      expect(await ask("GET /v1/backup", true, CREDENTIAL)).toBe("served");
    });
  });
});
