import { Command } from "commander";
import { expect, onTestFinished, test, vi } from "vitest";
import { exportKeys } from "../../../cli/kv/export.ts";
import { ExportSpool } from "../../../cli/kv/export-spool.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { runInProcess, said } from "../in-process.ts";

const headers = { "x-consul-index": "9" };
const row = (Key: string, more = {}) =>
  JSON.stringify({ Key, Value: null, Flags: 0, CreateIndex: 1, ModifyIndex: 1, ...more });
const list = (...rows: string[]) => new Response(`[${rows.join()}]`, { headers });
const keysOf = (stdout: string) => JSON.parse(stdout).map(({ key }: { key: string }) => key);

function bodyOf(parts: Iterator<Uint8Array>): ReadableStream<Uint8Array> {
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    const { done, value } = parts.next();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

/** A list whose connection breaks after a key and a lock. */
function brokenList(): Response {
  function* parts() {
    yield Buffer.from(`[${row("old")},${row(".raft-lite/locks/a", { Session: "s" })},${row("z")}`);
    throw new TypeError("terminated");
  }
  return new Response(bodyOf(parts()), { headers });
}

/** Runs an export against a node that gives these responses, and then refuses. */
function exported(...responses: Response[]) {
  const fetch = async () => responses.shift() ?? Response.json({ code: "forbidden" }, { status: 403 });
  const caller = createCaller({ nodes: ["http://127.0.0.1"], fetch });
  return runInProcess(
    new Command("export").action(() => exportKeys(caller, "")),
    [],
  );
}

test.each([
  ["other keys", () => list(row("new")), ["new"]],
  ["no keys", () => new Response(null, { status: 404, headers }), []],
])("if a list breaks off and the next has %s, the export holds only that snapshot", async (_, next, keys) => {
  const { stdout, stderr } = await exported(brokenList(), next());
  expect([keysOf(stdout), stderr]).toEqual([keys, ""]);
});

test.each([
  ["the list breaks off", brokenList],
  ["the list lacks its end", () => new Response(`[${row("a")}`, { headers })],
  ["the list is blank", () => new Response("", { headers })],
  ["a row is malformed", () => list(row("a"), row("b", { Value: "?" }), row("c"))],
  ["the sessions cannot be read", () => list(row("a"), row("b", { Session: "s" }))],
])("an export prints nothing if %s", async (_, response) => {
  expect(await exported(response())).toEqual(said(1, "the read failed"));
});

test("an export without temporary space names TMPDIR, and does not retry", async () => {
  const add = vi.spyOn(ExportSpool.prototype, "add").mockImplementation(() => {
    throw Object.assign(new Error("database or disk is full"), { code: "ERR_SQLITE_ERROR" });
  });
  onTestFinished(() => add.mockRestore());
  expect(await exported(list(row("a"), row("b")), list(row("a")))).toEqual(
    said(1, "disk is full); set TMPDIR"),
  );
  expect(add).toHaveBeenCalledOnce();
});

test("an export keeps all 64 bits of the flags", async () => {
  const { stdout } = await exported(list(row("a").replace('"Flags":0', '"Flags":18446744073709551615')));
  expect(stdout).toContain('"flags": 18446744073709551615,');
});

test("an export judges the keys of sessions beyond the first thousand", async () => {
  const rows = Array.from({ length: 1002 }, (_, at) =>
    row(`k${at}`, { Session: at % 1000 ? "ends" : "stays" }),
  );
  const sessions = Response.json([
    { ID: "ends", Behavior: "delete" },
    { ID: "stays", Behavior: "release" },
  ]);
  const { stdout, stderr } = await exported(list(...rows), sessions);
  expect(keysOf(stdout)).toEqual(["k0", "k1000"]);
  expect(stderr).toContain("1000 keys omitted");
});

test("a list may arrive a byte at a time, with keys that look like the seam between rows", async () => {
  const keys = ["a},{", 'b},{"Key":', "ü😀"];
  const bytes = [...Buffer.from(`[${keys.map((key) => row(key)).join()}]`)];
  const body = bodyOf(bytes.values().map((byte) => Uint8Array.of(byte)));
  expect(keysOf((await exported(new Response(body, { headers }))).stdout)).toEqual(keys);
});

test("a row is spooled once the next begins, also if a part ends within the seam", async () => {
  const add = vi.spyOn(ExportSpool.prototype, "add");
  onTestFinished(() => add.mockRestore());
  const parts = [`[${row("a")}`, `,${row("b")},{"Key"`, `${row("c").slice('{"Key"'.length)}]`];
  await exported(new Response(bodyOf(parts.values().map((part) => Buffer.from(part))), { headers }));
  expect(add.mock.calls.map(([entries]) => entries.map(({ key }) => key))).toEqual([["a"], ["b"], ["c"]]);
});

test("a list that a proxy has reformatted is not copied again for each part", async () => {
  const keys = Array.from({ length: 500 }, (_, at) => `k${at}`);
  const parts = ["[", ...keys.map((key, at) => `${at === 0 ? "" : ","}\n${row(key)}`), "]"];
  const concat = vi.spyOn(Buffer, "concat");
  onTestFinished(() => concat.mockRestore());
  const body = bodyOf(parts.values().map((part) => Buffer.from(part)));
  expect(keysOf((await exported(new Response(body, { headers }))).stdout)).toEqual(keys);
  const copied = concat.mock.results.reduce((sum, { value }) => sum + value.length, 0);
  expect(copied).toBeLessThan(10 * parts.join("").length);
});
