import { once } from "node:events";
import type { Profiler } from "node:inspector";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../test/support/process/until.ts";
import { median } from "./figures.ts";

interface HeapUsage {
  readonly usedSize: number;
  /** Of buffers, which are not on the heap. */
  readonly backingStorageSize?: number;
}

const EVERY_MS = 100;
/** Miniflare sets no limit, so garbage piles up. An isolate with a limit collects it before it is there. */
const COLLECT_ABOVE_BYTES = 100e6;
const COLLECT_EVERY_MS = 1000;
const SAMPLE_EVERY_US = 250;

/**
 * Code for the Worker. A profile shows no break between two tasks that follow each other at once, such as the turns of two objects.
 * So each task runs inside a function with another name than the one before.
 */
export const NAME_TASKS = `
  const runners = [${Array.from({ length: 16 }, (_, at) => `function task${at}(run) { run(); }`)}];
  let tasks = 0;
  for (const name of ["setTimeout", "queueMicrotask"]) {
    const plain = globalThis[name].bind(globalThis);
    globalThis[name] = (run, delay) => plain(() => runners[tasks++ % runners.length](run), delay);
  }`;

/**
 * The isolate that all objects of a Worker share under Miniflare, through its debugger. The debugger stops the isolate again and
 * again, so measure no latency meanwhile.
 */
export class Isolate implements Disposable {
  readonly #socket: WebSocket;
  readonly #answers: ((result: never) => void)[] = [];

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.onmessage = ({ data }) => {
      const { id, result } = JSON.parse(String(data)) as { readonly id?: number; readonly result: never };
      if (id !== undefined) this.#answers[id - 1]?.(result);
    };
  }

  /** `inspectorPort`: Miniflare's option. */
  static async attach(inspectorPort: number): Promise<Isolate> {
    const targets = await (await fetch(`http://127.0.0.1:${inspectorPort}/json`)).json();
    const [target] = targets as [{ readonly webSocketDebuggerUrl: string }];
    const socket = new WebSocket(target.webSocketDebuggerUrl);
    await once(socket, "open");
    return new Isolate(socket);
  }

  /** The memory in bytes without garbage. `poke` makes the isolate run, without which it collects nothing. */
  async liveMemory(poke: () => Promise<unknown>): Promise<number> {
    // The first collection frees the runtime's own objects, and the second what they have held.
    for (let round = 0; round < 2; round++) {
      let isCollected = false;
      void this.#call("HeapProfiler.collectGarbage").then(() => {
        isCollected = true;
      });
      await until("the garbage is collected", () => poke().then(() => isCollected));
    }
    const { usedSize, backingStorageSize = 0 } = await this.#call<HeapUsage>("Runtime.getHeapUsage");
    return usedSize + backingStorageSize;
  }

  /** The largest memory in bytes while `work` runs. */
  async mostMemory(work: () => Promise<unknown>): Promise<number> {
    const collect = () => this.#call("HeapProfiler.collectGarbage");
    // The garbage of earlier work is not that of `work`.
    await Promise.race([collect(), sleep(COLLECT_EVERY_MS)]);
    let most = 0;
    let collectAt = 0;
    const timer = setInterval(async () => {
      const { usedSize, backingStorageSize = 0 } = await this.#call<HeapUsage>("Runtime.getHeapUsage");
      const used = usedSize + backingStorageSize;
      most = Math.max(most, used);
      if (used < COLLECT_ABOVE_BYTES || performance.now() < collectAt) return;
      collectAt = performance.now() + COLLECT_EVERY_MS;
      await collect();
    }, EVERY_MS);
    await work().finally(() => clearInterval(timer));
    return most;
  }

  /** The longest time in milliseconds of one task during `work`, less garbage collection. Needs `NAME_TASKS`. */
  async longestHold(work: () => Promise<unknown>): Promise<number> {
    await this.#call("Profiler.enable");
    await this.#call("Profiler.setSamplingInterval", { interval: SAMPLE_EVERY_US });
    await this.#call("Profiler.start");
    await work();
    const { profile } = await this.#call<Profiler.StopReturnType>("Profiler.stop");
    return longestTaskMs(profile);
  }

  #call<Result>(method: string, params: object = {}): Promise<Result> {
    return new Promise((resolve) => {
      this.#socket.send(JSON.stringify({ id: this.#answers.push(resolve), method, params }));
    });
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}

/** Code outside the named tasks counts for the task before it. */
function longestTaskMs({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): number {
  const names = new Map(nodes.map(({ id, callFrame }) => [id, callFrame.functionName]));
  const callers = new Map(nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id])));
  const taskOf = (id: number | undefined): number | undefined =>
    id === undefined || /^task\d+$/.test(names.get(id)!) ? id : taskOf(callers.get(id));
  let task: number | undefined;
  let length = 0;
  let longest = 0;
  for (const id of samples) {
    const name = names.get(id);
    const before = task;
    task = taskOf(id) ?? task;
    if (task !== before || name === "(idle)" || name === "(program)") length = 0;
    if (name !== "(garbage collector)") longest = Math.max(longest, ++length);
  }
  // A long gap between two samples is time in which the thread did not run the isolate.
  return (longest * median(timeDeltas)) / 1000;
}
