import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readlinkSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { BIN, NODE, Sandbox } from "../../support/process/sandbox-test.ts";

/** An export that is larger than the heap of the commands, and than the cache of their temporary table. */
const HEAP_MB = 48;
const ROWS = Array.from({ length: 20_000 }, (_, at) => ({
  key: `k${String(at).padStart(5, "0")}`,
  flags: at,
  value: Buffer.alloc(3000, `${at} `).toString("base64"),
}));
const TEXT = `${JSON.stringify(ROWS, null, "\t")}\n`;

const sandbox = new Sandbox();
const temporary = sandbox.folder("tmp");
const env = {
  ...process.env,
  TMPDIR: temporary,
  TEMP: temporary,
  NODE_DISABLE_COMPILE_CACHE: "1",
  NODE_OPTIONS: `--max-old-space-size=${HEAP_MB}`,
};
let url: string;

beforeAll(async () => {
  const dataDir = sandbox.folder("A");
  const node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir, trace: false });
  sandbox.atEnd(() => node.stop());
  url = node.url;
});
afterAll(() => sandbox.dispose());

async function kv(...words: string[]): Promise<string> {
  const running = sandbox.raftLite("kv", ["kv", ...words, "--url", url], { env });
  expect((await running.ended(120_000)).code, running.stderr).toBe(0);
  expect(readdirSync(temporary)).toEqual([]);
  return running.stdout;
}

test("keys that do not fit into the heap are imported, exported and measured", {
  timeout: 300_000,
}, async () => {
  const file = join(sandbox.directory, "keys");
  writeFileSync(file, TEXT);
  await kv("import", file);
  expect((await kv("export")) === TEXT).toBe(true);
  const folders = JSON.parse(await kv("du", "--json")) as { keys: number }[];
  expect(folders.reduce((sum, { keys }) => sum + keys, 0)).toBe(ROWS.length);
  writeFileSync(file, await (await fetch(`${url}/v1/backup`)).bytes());
  expect((await kv("export", "--from", file)) === TEXT).toBe(true);
});

test.skipIf(process.platform !== "linux")(
  "an import's temporary file is private, and gone after Ctrl+C",
  async () => {
    const child = spawn(NODE, [BIN, "kv", "import", "-", "--url", url], {
      env,
      stdio: ["pipe", "ignore", "ignore"],
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    await new Promise((resolve) => child.stdin.write(TEXT.slice(0, -10), resolve));
    const open = () => readdirSync(`/proc/${child.pid}/fd`).map((fd) => `/proc/${child.pid}/fd/${fd}`);
    const file = open().find((path) => readlinkSync(path).startsWith(temporary));
    expect(statSync(file!).mode & 0o077).toBe(0);
    child.kill("SIGINT");
    await once(child, "exit");
    expect(readdirSync(temporary)).toEqual([]);
  },
);
