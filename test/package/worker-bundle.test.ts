import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The bundle's size limit is fixed once per release. Do not raise it to make a change fit. */
const MAX_BYTES = 1_050_000;

test("the Worker passes an offline wrangler deploy --dry-run and stays within its size limit", {
  tags: "long",
  timeout: 120_000,
}, () => {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-"));
  try {
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      ["node_modules/wrangler/bin/wrangler.js", "deploy", "--dry-run", "--outdir", directory],
      {
        cwd: ROOT,
        encoding: "utf8",
        env: { ...process.env, WRANGLER_SEND_METRICS: "false", WRANGLER_HIDE_BANNER: "true", CI: "1" },
      },
    );
    expect(status, `${stdout}${stderr}`).toBe(0);
    expect(statSync(join(directory, "main.js")).size).toBeLessThan(MAX_BYTES);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});

test("the Worker's `compatibility_date` is one at which a pending timer keeps a Durable Object in memory", () => {
  const [, date] = /^compatibility_date = "([\d-]+)"$/m.exec(
    readFileSync(join(ROOT, "wrangler.toml"), "utf8"),
  )!;
  // A leader needs its timer to stay in memory: it receives only RPC responses, which do not count as events
  // (docs/internals/durable-objects.md).
  expect(date! >= "2026-10-01").toBe(true);
});
