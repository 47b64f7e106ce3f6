import * as fc from "fast-check";
import { expect, test } from "vitest";
import { UnknownOutcomeError } from "../../../../shared/client/errors.ts";
import { splitTimeout } from "../../../../shared/protocol/idempotency-key.ts";
import type { Script, Seen } from "../support.ts";
import {
  A,
  B,
  broken,
  C,
  failure,
  inTurn,
  json,
  problem,
  scripted,
  settle,
  status,
  success,
  useVirtualTimeInEachTest,
  written,
} from "../support.ts";

/** Tests how the client retries under one idempotency key. */

useVirtualTimeInEachTest();

const callOf = ({ query }: Seen) => splitTimeout(query.get("timeout") ?? "").call?.id;

function recorded(script: Script, nodes = [A]) {
  const { client, network } = scripted(
    (request) => (request.path === "/status" ? status("N") : script(request)),
    { nodes },
  );
  return { client, named: () => network.calls.map((request) => callOf(request) !== undefined) };
}

test("after a `result-lost` error, the client fetches the result from another node and does not write again", async () => {
  const lost = problem(500, "result-lost", { outcome: "unknown", applied: true });
  expect(
    await success(
      recorded(
        inTurn(lost, () => written(9)),
        [A, B],
      ).client.put("x", "5"),
    ),
  ).toMatchObject({ ok: true });
});

test("the client retries with the same idempotency key if a node fails after the write took effect", async () => {
  const calls = new Set<string | undefined>();
  const fails: Script = () => json({ code: "internal", outcome: "unknown" }, 500, { "raft-time": "1000" });
  const script = inTurn(fails, () => written(9));
  const { client } = recorded((request) => calls.add(callOf(request)) && script(request));
  await success(client.put("x", "5"));
  expect(calls.size).toBe(1);
});

test("a write takes effect at most once and reports the correct outcome", {
  tags: "long",
}, async () => {
  const fate = fc.record({
    node: fc.constantFrom("current", "current", "expired"),
    arrives: fc.boolean(),
    isHeard: fc.boolean(),
  });
  const property = fc.property(fc.array(fate, { maxLength: 8 }), async (fates) => {
    const applied = new Set<unknown>();
    const answer = (node: string, request: Seen) => {
      const call = callOf(request);
      if (call !== undefined && node === "expired")
        return json({ code: "call-expired", outcome: "none" }, 503, { "raft-time": "1000" });
      applied.add(call ?? {});
      return written(9);
    };
    let turn = 0;
    const { client } = recorded(
      (request) => {
        const { node, arrives, isHeard } = fates[turn++] ?? { node: "current", arrives: true, isHeard: true };
        const reply = arrives && answer(node, request);
        return reply && isHeard ? reply : broken(request);
      },
      [A, B, C],
    );
    const settled = await settle(client.put("x", "5"));
    if ("value" in settled) expect(applied.size).toBe(1);
    else expect(applied.size).toBeLessThanOrEqual(settled.error instanceof UnknownOutcomeError ? 1 : 0);
  });
  await fc.assert(property, { numRuns: 300 });
});

/** Marks a scripted error response as the result of applying the write's log entry. */
const fromLog =
  (script: Script): Script =>
  async (request) => {
    const reply = await script(request);
    reply.headers.set("raft-time", String(Date.now()));
    return reply;
  };

test.each([
  [409, { outcome: "none" }, "none"],
  [500, { outcome: "unknown", applied: true }, "applied"],
])("a retried write returns its original error %d", async (status, more, outcome) => {
  const result = fromLog(problem(status, "taken", more));
  const { client } = recorded(inTurn(broken, result), [A, B, C]);
  expect(await failure(client.put("x", "5"))).toMatchObject({ code: "taken", status, outcome });
});

test.each([
  ["call-expired", 410, { outcome: "none" }, "none"],
  ["call-expired", 503, { outcome: "unknown", applied: true }, "applied"],
  ["result-lost", 404, { outcome: "none" }, "none"],
])(
  "a state machine's own error %s with status %d is returned without a retry",
  async (code, status, more, outcome) => {
    const { client, named } = recorded(fromLog(problem(status, code, more)));
    expect(await failure(client.command("hang up"))).toMatchObject({ code, outcome });
    expect(named()).toEqual([true]);
  },
);

test("if a transaction's result is no longer stored, the client tries each node once and then fails", async () => {
  const headers = { "raft-code": "result-lost", "raft-outcome": "unknown" };
  const { client, named } = recorded(() => new Response("lost", { status: 500, headers }), [A, B]);
  const error = await failure(client.txn([{ verb: "set", key: "x", value: "1" }]));
  expect(error).toMatchObject({ code: "result-lost", outcome: "applied" });
  expect(named()).toEqual([true, true]);
});
