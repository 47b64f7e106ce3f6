import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

interface HeapUsage {
  readonly usedSize: number;
  /** Of buffers, which are not on the heap. */
  readonly backingStorageSize?: number;
}

const EVERY_MS = 100;
/** Miniflare sets no limit, so garbage piles up. An isolate with a limit collects it before it is there. */
const COLLECT_ABOVE_BYTES = 100e6;
const COLLECT_EVERY_MS = 1000;
const COLLECT = JSON.stringify({ id: 2, method: "HeapProfiler.collectGarbage" });

/**
 * Runs `work`. `most`: the largest memory of the isolate in bytes meanwhile, which all objects of a Worker share under
 * Miniflare. `inspectorPort`: Miniflare's option.
 */
export async function mostMemory<Result>(
  inspectorPort: number,
  work: () => Promise<Result>,
): Promise<{ readonly most: number; readonly result: Result }> {
  const targets = await (await fetch(`http://127.0.0.1:${inspectorPort}/json`)).json();
  const [target] = targets as [{ readonly webSocketDebuggerUrl: string }];
  const socket = new WebSocket(target.webSocketDebuggerUrl);
  let most = 0;
  let collectAt = 0;
  const collected = Promise.withResolvers<void>();
  socket.onmessage = ({ data }) => {
    const { id, result } = JSON.parse(String(data)) as { readonly id?: number; readonly result?: HeapUsage };
    if (id === 2) collected.resolve();
    if (id !== 1 || result === undefined) return;
    const used = result.usedSize + (result.backingStorageSize ?? 0);
    most = Math.max(most, used);
    if (used < COLLECT_ABOVE_BYTES || performance.now() < collectAt) return;
    collectAt = performance.now() + COLLECT_EVERY_MS;
    socket.send(COLLECT);
  };
  // The garbage of earlier work is not that of `work`.
  socket.onopen = () => socket.send(COLLECT);
  await once(socket, "open");
  await Promise.race([collected.promise, sleep(COLLECT_EVERY_MS)]);
  const ask = () => socket.send(JSON.stringify({ id: 1, method: "Runtime.getHeapUsage" }));
  const timer = setInterval(ask, EVERY_MS);
  try {
    const result = await work();
    return { most, result };
  } finally {
    clearInterval(timer);
    socket.close();
  }
}
