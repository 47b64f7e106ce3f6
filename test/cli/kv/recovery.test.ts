import { expect, onTestFinished, test, vi } from "vitest";
import { deletePrefix } from "../../../cli/kv/actions.ts";
import { importKeys } from "../../../cli/kv/import.ts";
import { createCaller } from "../../../shared/client/caller.ts";

const callerOf = (fetch: (request: Request) => Promise<Response>) =>
  createCaller({ nodes: ["http://127.0.0.1"], fetch });

test.each([
  ["a single put", ["raced"], {}],
  ["a batch", ["raced", "free"], {}],
  ["an expiring put", ["raced"], { expiresAt: Date.UTC(2200, 0) }],
])("--only-missing does not overwrite a key that is created just before %s", async (_, keys, expiry) => {
  const guards: unknown[] = [];
  const caller = callerOf(async (request) => {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/v1/txn") return Response.json({ Results: [], Errors: null });
    if (request.method === "PUT") {
      guards.push(Number(searchParams.get("cas") ?? Number.NaN));
      return Response.json(false);
    }
    const { ops } = (await request.json()) as { ops: { put?: string; cas?: number }[] };
    guards.push(...ops.map(({ cas }) => cas));
    return Response.json({
      ok: true,
      results: ops.map(({ put }) => ({ ok: put === "free", ModifyIndex: 5 })),
    });
  });
  const puts = keys.map((key) => ({ key, value: new Uint8Array(1), flags: 0n, times: 1, ...expiry }));
  expect(await importKeys(caller, puts, puts.length, () => undefined, true)).toEqual({
    expired: 0,
    existing: 1,
  });
  expect(guards).toEqual(keys.map(() => 0));
});

test("an import writes log entries of at most 100 kB", async () => {
  const counts: number[] = [];
  const caller = callerOf(async (request) => {
    if (new URL(request.url).pathname === "/v1/txn") return Response.json({ Results: [], Errors: null });
    const { ops } = (await request.json()) as { ops: object[] };
    counts.push(ops.length);
    return Response.json({ ok: true, results: ops.map(() => ({ ok: true, ModifyIndex: 5 })) });
  });
  const puts = [...Array(20).keys()].map((at) => ({
    key: `${at}`,
    value: new Uint8Array(1e4),
    flags: 0n,
    times: 1,
  }));
  await importKeys(caller, puts, puts.length, () => undefined);
  expect(counts).toEqual([9, 9, 2]);
});

/** Deletes a prefix, and returns the methods of the requests and the text on stderr. */
async function deleted(isTerminal: boolean, list: () => Promise<Response>) {
  const { isTTY } = process.stderr;
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  process.stderr.isTTY = isTerminal;
  onTestFinished(() => {
    process.stderr.isTTY = isTTY;
    stderr.mockRestore();
  });
  const methods: string[] = [];
  const caller = callerOf(async ({ method, url }) => {
    if (new URL(url).pathname.startsWith("/v1/kv")) methods.push(method);
    return method === "GET" ? list() : Response.json({ ok: true, results: [{ ok: true, ModifyIndex: 5 }] });
  });
  await deletePrefix(caller, "app/");
  return { methods, stderr: stderr.mock.calls.map(([text]) => text).join("") };
}

const twoKeys = async () => Response.json(["app/a", "app/b"], { headers: { "x-consul-index": "4" } });

test("a prefix delete reports its count on a terminal", async () => {
  const stderr = "2 keys deleted (counted just before the delete)\n";
  expect(await deleted(true, twoKeys)).toEqual({ methods: ["GET", "POST"], stderr });
});

test("a prefix delete in a script neither counts nor prints", async () => {
  expect(await deleted(false, twoKeys)).toEqual({ methods: ["POST"], stderr: "" });
});

test("a refused count does not prevent the delete", async () => {
  const refuse = async () => Response.json({ code: "forbidden" }, { status: 403 });
  expect(await deleted(true, refuse)).toEqual({ methods: ["GET", "POST"], stderr: "" });
});

test("a count that hangs delays the delete by only two seconds", { tags: "long" }, async () => {
  const start = performance.now();
  const { methods } = await deleted(true, () => new Promise(() => undefined));
  expect(methods.at(-1)).toBe("POST");
  expect(performance.now() - start).toBeLessThan(6000);
});
