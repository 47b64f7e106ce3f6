import { execFile } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { experimental_readRawConfig as readRawConfig } from "wrangler";
import { blocksOf } from "../package/tarball/blocks-of.ts";

/** Checks that each wrangler configuration in the manual and the examples has the recommended settings, and that wrangler accepts it. */

const ROOT = join(import.meta.dirname, "../..");
const OPERATING = "docs/operating/cloudflare.md";
const read = (file: string) => readFileSync(join(ROOT, file), "utf8");

type Settings = ReturnType<typeof readRawConfig>["rawConfig"];

/** Parses a configuration as wrangler does. */
function parse(format: "toml" | "jsonc", text: string): Settings {
  const folder = mkdtempSync(join(tmpdir(), "raft-lite-"));
  try {
    const config = join(folder, `wrangler.${format}`);
    writeFileSync(config, text);
    return readRawConfig({ config }).rawConfig;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const guides = globSync("docs/{start,guides}/*.md", { cwd: ROOT }).flatMap((file) =>
  blocksOf(file, "jsonc").map((text) => ({ file, settings: parse("jsonc", text) })),
);
const examples = globSync("examples/*/wrangler.toml", { cwd: ROOT }).map((file) => ({
  file,
  settings: parse("toml", read(file)),
}));

/** The rows of the operating page's table of settings, each as TOML. */
const advice = [...read(OPERATING).matchAll(/^\| `(\w+ = [^`]+)`(?: under `(\[[\w.]+\])`)?/gm)].map(
  ([, line, table = ""]) => `${table}\n${line}`,
);

/** The operating page shows only `[vars]` tables, so each is combined with the rest of the guide's configuration. */
const cluster = parse("jsonc", blocksOf("docs/guides/workers.md", "jsonc")[0]!);
const variants = [...read(OPERATING).matchAll(/```toml\n(.*?)```/gs)].map(([, vars]) => ({
  file: OPERATING,
  settings: { ...cluster, ...parse("toml", vars!) },
}));

function classOf(settings: Settings): string {
  return settings.durable_objects!.bindings![0]!.class_name;
}

test("the expected number of wrangler settings is found in the docs", () => {
  expect([guides, examples, advice, variants].map(({ length }) => length)).toEqual([2, 2, 4, 2]);
});

test.for([...guides, ...examples])(
  "the wrangler configuration in $file has the settings that the docs recommend",
  ({ settings }) => {
    for (const row of advice)
      expect(settings).toMatchObject(parse("toml", row.replace("CLASS", classOf(settings))));
  },
);

/** Runs `wrangler deploy --dry-run` with an empty class, after the shell commands `before`. */
async function dryRun(settings: Settings, flags = "", before = "") {
  const cwd = mkdtempSync(join(tmpdir(), "raft-lite-"));
  try {
    writeFileSync(join(cwd, "wrangler.jsonc"), JSON.stringify(settings));
    writeFileSync(
      join(cwd, "empty.js"),
      [
        ...settings.durable_objects!.bindings!.map(({ class_name }) => `export class ${class_name} {}`),
        "export default {};",
      ].join("\n"),
    );
    const env = {
      ...process.env,
      NO_COLOR: "1",
      WRANGLER_SEND_METRICS: "false",
      WRANGLER_HIDE_BANNER: "true",
      WRANGLER_LOG_PATH: join(cwd, "logs"),
    };
    if (before !== "") await promisify(execFile)("sh", ["-ec", before], { cwd });
    const words = [join(ROOT, "node_modules/wrangler/bin/wrangler.js"), "deploy", "empty.js", "--dry-run"];
    return await promisify(execFile)(process.execPath, [...words, ...flags.split(" ").filter(Boolean)], {
      cwd,
      env,
    });
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

// test/package/tarball runs the guides' Workers and the examples. Here an empty class is enough.
test.concurrent.for([...guides, ...variants])(
  "wrangler loads $file without a warning",
  { tags: "long" },
  async ({ settings }) => {
    const { stdout, stderr } = await dryRun(settings);
    // Look only for warnings about wrangler.jsonc, because a proxy variable in the environment causes an unrelated warning.
    expect(stderr).not.toContain("wrangler.jsonc");
    expect(stdout).toContain(`(${classOf(settings)})`);
  },
);

test("the first deployment of the operating page has a token", { tags: "long" }, async () => {
  const [, before, flags] = /```\n([^`]*?) *npx wrangler deploy(.*)\n/.exec(read(OPERATING))!;
  expect((await dryRun(cluster, flags, before)).stdout).toContain('env.RAFT_TOKEN ("(hidden)")');
});

test("a deployment from the checkout does not get the settings of .env", { tags: "long" }, async () => {
  expect(read(".env")).toMatch(/^RAFT_CHAOS=1$/m);
  const { stdout } = await dryRun(parse("toml", read("wrangler.toml")), "", `cp '${join(ROOT, ".env")}' .`);
  expect(stdout).toContain("env.RAFT_NODES");
  expect(stdout).not.toContain("RAFT_CHAOS");
});
