import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { endOf, ProcessTree } from "../../support/process/process-tree.ts";
import { supervisedEnvironment } from "../../support/process/supervision.ts";
import type { LabResult } from "../cluster/result.ts";
import { shortened } from "../evidence/words.ts";
import type { LoadJudgment } from "../failures/load-doubt.ts";
import { fitsLoad } from "../failures/load-doubt.ts";
import { removeScratch } from "../harness/scratch.ts";
import { HAS_SIGNALS } from "../harness/shell-run.ts";

export interface LabChildOptions {
  /** The arguments after `lab --json`. */
  readonly flags: readonly string[];
  /** Whether the lab runs in the current directory. Otherwise it gets an empty directory. */
  readonly sharesDirectory: boolean;
  readonly limitMs: number;
  readonly signal: AbortSignal;
}

export interface LabChildEnd extends LoadJudgment {
  readonly outcome: LabResult | string;
}

const STOPS_WITHIN_MS = 3000;

/**
 * Runs the lab for one submission in a child process, so that a submission that floods or kills its lab cannot affect other
 * submissions. Resolves with the result, or with the reason why there is none. The child stops its nodes when this process
 * disconnects or dies.
 */
export async function runLabChild(options: LabChildOptions): Promise<LabChildEnd> {
  let scratch: string | undefined;
  try {
    scratch = mkdtempSync(join(tmpdir(), "raft-lite-"));
    return await runIn(scratch, options);
  } catch (error) {
    return exited(`Failed to start the lab: ${(error as Error).message}`);
  } finally {
    if (scratch) await removeScratch(scratch);
  }
}

function exited(outcome: string): LabChildEnd {
  return { outcome, mayComeFromLoad: fitsLoad("exit", outcome) };
}

async function runIn(
  scratch: string,
  { flags, sharesDirectory, limitMs, signal }: LabChildOptions,
): Promise<LabChildEnd> {
  const own = join(scratch, "work");
  mkdirSync(own);
  const words = [...process.execArgv, process.argv[1] ?? "", "lab", "--json", ...flags];
  const child = spawn(process.execPath, words, {
    cwd: sharesDirectory ? undefined : own,
    env: { ...supervisedEnvironment(), TMPDIR: scratch, TMP: scratch, TEMP: scratch },
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: HAS_SIGNALS,
  });
  const ended = endOf(child);
  if (child.pid === undefined) throw new Error(await ended);
  const output = Promise.all([text(child.stdout!), text(child.stderr!)]);
  const done = new AbortController();
  const waiting = { signal: AbortSignal.any([signal, done.signal]) };
  const how = await Promise.race([ended, sleep(limitMs, null, waiting).catch(() => null)]);
  done.abort();
  if (how === null) {
    if (child.connected) child.disconnect();
    const hasStopped = await Promise.race([ended, sleep(STOPS_WITHIN_MS, null, { ref: false })]);
    if (hasStopped === null) await new ProcessTree(child.pid).end(0);
    const outcome = `The lab was stopped because it did not finish within ${Math.round(limitMs / 1000)} s.`;
    return { outcome, mayComeFromLoad: true };
  }
  // Limit the wait for the output: on Windows, a process that the lab left behind may keep the pipes open.
  const [stdout = "", stderr = ""] = await Promise.race([output, sleep(STOPS_WITHIN_MS, [], { ref: false })]);
  try {
    const { mayComeFromLoad, firmFaults, ...outcome } = JSON.parse(stdout) as LabResult & LoadJudgment;
    return { outcome, mayComeFromLoad, firmFaults };
  } catch {
    const said = /^raft-lite: (.*)|^(.*error\b.*:.*)/im.exec(stderr)?.slice(1).join("");
    return exited(`The lab exited without a result (${how})${said ? `: ${shortened(said, 300)}` : "."}`);
  }
}
