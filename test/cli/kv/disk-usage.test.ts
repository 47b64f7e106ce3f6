import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect } from "vitest";
import { kvCommand } from "../../../cli/commands/kv-command.ts";
import { createClient } from "../../../shared/client/client.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { runInProcess, said, startNodeIn } from "../in-process.ts";

test("`kv du` sums each folder over all pages, largest first", { tags: "long" }, async ({ sandbox }) => {
  const { url } = await startNodeIn(sandbox, "A");
  await createClient({ nodes: [url] }).batch([
    ...Array.from({ length: 2500 }, (_, at) => ({ put: `app/users/${1000 + at}`, value: "ü" })),
    { put: "app/name", value: "x" },
    { put: "big/\u001b/ä", value: new Uint8Array(50_000) },
    { put: "top", value: "" },
  ]);
  const du = (...words: string[]) => runInProcess(kvCommand(), ["du", ...words], url);
  expect((await du()).stdout.split(/\r?\n/)).toEqual([
    "keys  bytes  folder",
    "1     50008  big/",
    "2501  40009  app/",
    "1     3      (no folder)",
    "",
  ]);
  expect(JSON.parse((await du("app/", "--json")).stdout)).toEqual([
    { folder: "app/users/", keys: 2500, bytes: 40_000 },
    { folder: "app/", keys: 1, bytes: 9 },
  ]);
  expect((await du("app")).stdout).toContain("app/users/");
  expect((await du("big/")).stdout).not.toContain("\u001b");
  expect(await du("none/", "--json")).toMatchObject({ code: 0, stdout: expect.stringMatching(/^\[\]\s*$/) });
  expect(await du("/app")).toEqual(said(1, "The slash is part of the key"));
});

test("`kv du` sorts more folders than fit into its heap", { tags: "long", timeout: 120_000 }, async ({
  sandbox,
}) => {
  const [pages, padding] = [100, "x".repeat(480)];
  const keyOf = (at: number) => `${String(at).padStart(6, "0")}${padding}/name`;
  // A stand-in serves the pages, because a node would take long to store the keys.
  await using server = createServer((request, response) => {
    const after = new URL(request.url!, "http://node").searchParams.get("page-after");
    const first = after === null ? 0 : Number.parseInt(after, 10) + 1;
    const Rows = Array.from({ length: 1000 }, (_, at) => ({
      Key: keyOf(first + at),
      Value: first + at === 77_777 ? "AAAA" : null,
      Flags: 0,
      CreateIndex: 1,
      ModifyIndex: 1,
      LockIndex: 0,
    }));
    response
      .setHeader("x-consul-index", "1")
      .end(JSON.stringify({ Rows, More: first + 1000 < pages * 1000 }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = { ...process.env, NODE_OPTIONS: "--max-old-space-size=64" };
  const running = sandbox.raftLite("du", ["kv", "du", "--url", url], { env });
  expect((await running.ended(110_000)).code, running.stderr).toBe(0);
  const folders = running.stdout.match(/\d{6}(?=x)/g)!;
  expect([folders.length, ...folders.slice(0, 3)]).toEqual([pages * 1000, "077777", "000000", "000001"]);
});
