import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import type { SeedResult } from "./run-seed.ts";
import { noResult } from "./run-seed.ts";

/**
 * The real time after which a seed counts as hung. The limit is generous, because on a busy machine a worker process may get
 * only a hundredth of a processor.
 */
const limitMs = 1_800_000;

/** Runs seeds in worker processes. `onResult` gets the results in the order of the seeds. `objects`: see `Arguments`. */
export async function runSeeds(
  first: number,
  count: number,
  jobs: number,
  onResult: (result: SeedResult) => void,
  objects = false,
): Promise<void> {
  const end = first + count;
  let next = first;
  let due = first;
  const early = new Map<number, SeedResult>();
  const hand = (result: SeedResult) => {
    early.set(result.seed, result);
    for (let ready = early.get(due); ready !== undefined; ready = early.get(due)) {
      early.delete(due++);
      onResult(ready);
    }
  };
  const work = async () => {
    let worker: ChildProcess | null = null;
    while (next < end) {
      worker ??= fork(new URL("./worker.ts", import.meta.url), objects ? ["--objects"] : []);
      const result = await runIn(worker, next++);
      if (worker.exitCode !== null || worker.killed) worker = null;
      hand(result);
    }
    worker?.disconnect();
  };
  await Promise.all(Array.from({ length: Math.min(jobs, count) }, work));
}

function runIn(worker: ChildProcess, seed: number): Promise<SeedResult> {
  return new Promise((resolve) => {
    const end = (result: SeedResult) => {
      clearTimeout(timer);
      worker.off("message", end);
      worker.off("exit", onExit);
      resolve(result);
    };
    const onExit = (code: number | null, signal: string | null) =>
      end(noResult(seed, `the simulator's process ended (${signal ?? code})`));
    const timer = setTimeout(() => {
      worker.kill("SIGKILL");
      end(noResult(seed, `it did not end within ${limitMs / 1000} s`));
    }, limitMs);
    worker.on("message", end);
    worker.on("exit", onExit);
    worker.send(seed);
  });
}
