import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { expect, test } from "vitest";

const BIN = resolve(import.meta.dirname, "../../../../bin/raft-lite.js");
const run = (...words: string[]) => spawnSync(process.execPath, [BIN, ...words], { encoding: "utf8" });

test("the help groups the commands, and leaves exit codes to each command's own help", {
  tags: "long",
}, () => {
  const { stdout } = run("--help");
  expect(stdout).toMatch(
    /Run a cluster:\n {2}start .*Use the store:\n {2}kv .*Operate a cluster:.*Learn and test:/s,
  );
  expect(stdout).not.toContain("exits with");
  expect(run("kv", "--help").stdout).toContain("exits with 3");
});

test("an unknown chaos action gets the valid ones, and a suggestion", { tags: "long" }, () => {
  expect(run("chaos", "kill", "A")).toMatchObject({
    status: 2,
    stderr: expect.stringMatching(
      /^raft-lite: unknown action 'kill'; use one of stop, .*\n\(Did you mean .* chaos stop ID\?\)/,
    ),
  });
});

test.for([
  ["kv put a 1 --nx", "kv put KEY VALUE --cas 0"],
  ["kv put -cas -modify-index=3 a 1", "kv put KEY VALUE --cas INDEX"],
  ["kv put a two words", "put quotes around a value"],
  ["kv watch app/ --recursive", "kv watch --prefix PREFIX"],
  ["kv export app/ app.json", "kv export PREFIX > FILE"],
  ["kv txn", "PUT /v1/txn"],
  ["kv get a --http-addr=127.0.0.1:1", "pass --url URL"],
  ["status --endpoints 127.0.0.1:1", "pass --url URL"],
  ["lock job --nowait true", "lock NAME --try -- PROGRAM"],
  ["lock job", "lock [options] <name> -- <command...>"],
] as const)("`%s` is answered with the right form", { tags: "long" }, ([line, form]) => {
  expect(run(...line.split(" "))).toMatchObject({ status: 2, stderr: expect.stringContaining(form) });
});
