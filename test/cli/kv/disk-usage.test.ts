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
