import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const ROOT = join(import.meta.dirname, "../../..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

test("`npm run docs:api` documents every entry point under its import path", { timeout: 300_000 }, () => {
  const { status, stdout, stderr } = spawnSync("npm run docs:api", {
    cwd: ROOT,
    shell: true,
    encoding: "utf8",
  });
  expect(status, stdout + stderr).toBe(0);
  const index = read("api-reference/index.html").replaceAll("<wbr/>", "");
  const entries = Object.keys(JSON.parse(read("package.json")).exports).filter(
    (path) => !path.endsWith(".json"),
  );
  for (const entry of entries) expect(index).toContain(`>raft-lite${entry.slice(1)}<`);
  expect(read("api-reference/functions/raft-lite.defineObject.html")).toContain("ObjectDefinition");
});
