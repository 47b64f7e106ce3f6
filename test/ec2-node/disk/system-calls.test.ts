import { execFileSync } from "node:child_process";
import fs, { closeSync, mkdirSync, openSync, readFileSync, realpathSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename, join, resolve } from "node:path";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { realSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { withDirectory } from "../../shared/storage/support.ts";
import { hasTool } from "../../support/process/find-tool.ts";

/**
 * These tests check the order of the real writes and syncs, including SQLite's. A power cut misses some of them, because on
 * ext4 one file's sync also saves the names of all others.
 */

const STRACE = [
  ...["--follow-forks", "--seccomp-bpf", "--decode-fds=path", "--string-limit=60"],
  // This also lists the calls in the order in which they return.
  "--successful-only",
  "--trace=/^(f(data)?sync|p?writev?(64)?|rename(at2?)?|unlink(at)?|mkdir(at)?)$",
  // A sync that is not awaited then returns too late.
  "--inject=fdatasync:delay_enter=50ms",
];
const SHORT_NAMES: Record<string, string> = { "raft.sqlite": "db", "raft.sqlite-wal": "wal" };

/** Returns each step's calls on files below `root`, such as "write wal". "await" is a sync outside the event loop. */
function parseTrace(trace: string, root: string): Map<string, string[]> {
  const steps = new Map<string, string[]>();
  let calls: string[] = [];
  let mainThread: string | undefined;
  for (const [, thread, call, args] of trace.matchAll(
    /^(\d+) +\w*?(sync|write|rename|unlink|mkdir)\w*\((.*)/gm,
  )) {
    const [, step] = /"step: (.*)\\n"/.exec(args!) ?? [];
    if (step !== undefined) {
      calls = [];
      steps.set(step, calls);
      mainThread = thread;
    }
    const path = /^\d+<(.*?)>/.exec(args!)?.[1] ?? resolve(root, /"(.*?)"/.exec(args!)![1]!);
    if (!path.startsWith(root) || /(\.pid|-journal)$/.test(path)) continue;
    const verb = call === "sync" && thread !== mainThread ? "await" : call;
    const text = `${verb} ${SHORT_NAMES[basename(path)] ?? basename(path)}`;
    if (verb !== "write" || calls.at(-1) !== text) calls.push(text);
  }
  return steps;
}

describe.runIf(hasTool("strace", [...STRACE, "true"]))("system calls", { tags: "long" }, () => {
  let steps: Map<string, string[]>;

  beforeAll(() =>
    withDirectory(async (directory) => {
      const path = (name: string) => join(realpathSync(directory), name);
      const node = await startNode({ id: "A", port: 0, dataDir: path("A") });
      await node.execute("SET x=1");
      await node.stop();
      await backUpDirectory(path("source"), path("A"), { replace: false });
      mkdirSync(path("root"));
      const stdout = openSync(path("root/stdout"), "w");
      const program = [process.execPath, join(import.meta.dirname, "traced-process.ts"), path("source")];
      execFileSync("strace", [...STRACE, "--output", path("trace"), ...program], {
        cwd: path("root"),
        // strace cannot see the operations of io_uring.
        env: { ...process.env, UV_USE_IO_URING: "0" },
        stdio: ["ignore", stdout, "pipe"],
        timeout: 120_000,
      });
      closeSync(stdout);
      steps = parseTrace(readFileSync(path("trace"), "utf8"), path("root"));
    }),
  );

  const CHECKPOINT = "write db, await db, write wal, await wal";
  const CLOSE = "sync wal, write db, sync db, unlink wal";

  test.each([
    ["directory", "mkdir parent, mkdir data, sync parent, sync root"],
    [
      "create",
      "sync data, (write db, sync db, )+write wal, .*, write wal, write db, sync wal, sync db, sync data",
    ],
    ["reopen", "write db, sync wal, sync db, sync data"],
    ["commit", "write wal, await wal"],
    ["unsynced limit", "write wal, sync wal, write wal, await wal"],
    ["checkpoint", `write wal, await wal, ${CHECKPOINT}`],
    ["overdue checkpoint", `write wal, .*, sync wal, ${CHECKPOINT}`],
    [
      "lock",
      "write wal, (sync wal, ){2}write db, sync db, sync wal, unlink wal, (sync data, write db, sync db, ){2}sync data",
    ],
    ["close", `.*write wal, await wal, ${CLOSE}`],
    ["exit", CLOSE],
    ["backup", "write backup.unfinished, await backup.unfinished, rename backup.unfinished, sync root"],
    ["redirected backup", "write stdout, sync stdout"],
    ["restore", `mkdir restored, sync root, .*, ${CLOSE}, rename db, sync restored`],
  ])("of the step %j", (step, pattern) => {
    expect(steps.get(step)?.join(", ")).toMatch(new RegExp(`^${pattern}$`));
  });

  test("of a write that interrupts a checkpoint", () => {
    const blocking = steps.get("interrupted checkpoint")!.filter((call) => !call.startsWith("await"));
    expect(blocking.join(", ")).toMatch(/^write wal, write db, sync db, write wal, sync wal(, write wal)+$/);
  });
});

test("a failed fdatasync is reported, and each kind of sync uses its own descriptor", async () => {
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  vi.spyOn(fs, "fdatasync").mockImplementation((fd, done) => done(new Error(`EIO on ${fd}`)));
  vi.spyOn(fs, "fdatasyncSync").mockImplementation((fd) => {
    throw new Error(`EIO on ${fd}`);
  });
  syncBuiltinESMExports();
  const file = { path: "file", fd: 1001, fdNow: 1002 };
  await expect(realSyncs.fdatasync(file)).rejects.toThrow("EIO on 1001");
  expect(() => realSyncs.fdatasyncNow(file)).toThrow("EIO on 1002");
});
