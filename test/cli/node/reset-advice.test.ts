import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { resetAdvice } from "../../../cli/node/reset-advice.ts";
import { removalLine } from "../../../cli/support/terminal/shell-text.ts";

const LOCAL = ["http://127.0.0.1:8001", "http://localhost:8002"];

function trial() {
  const cluster = mkdtempSync(join(tmpdir(), "raft-afresh-"));
  onTestFinished(() => rmSync(cluster, { recursive: true }));
  const dataDirectory = join(cluster, "A");
  mkdirSync(join(dataDirectory, "trace"), { recursive: true });
  writeFileSync(join(dataDirectory, "raft.sqlite"), "");
  return { cluster, settings: { dataDirectory, joins: null, secret: null, token: null } };
}

test("an error's advice on resetting a cluster never suggests deleting the data of only one member", () => {
  const { cluster, settings } = trial();
  expect(resetAdvice(settings, LOCAL, false)).toBe(
    `To start afresh, stop all nodes and delete the data of each, here with: ${removalLine(settings.dataDirectory)}`,
  );
  expect(resetAdvice(settings, LOCAL, true)).toBeNull();
  writeFileSync(join(cluster, "cluster.json"), "");
  expect(resetAdvice(settings, LOCAL, true)).toBe(`To start afresh: CTRL+C, then ${removalLine(cluster)}`);
});

test("an error advises deleting data only for a local test cluster whose directory holds no other files", () => {
  const { settings } = trial();
  expect(resetAdvice(settings, [...LOCAL, "http://10.0.0.3:8000"], false)).toBeNull();
  for (const change of [{ secret: "s" }, { token: "t" }, { joins: {} }])
    expect(resetAdvice({ ...settings, ...change }, LOCAL, false)).toBeNull();
  writeFileSync(join(settings.dataDirectory, "thesis.tex"), "");
  expect(resetAdvice(settings, [], false)).toBeNull();
});
