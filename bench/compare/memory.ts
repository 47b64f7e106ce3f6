import { memoryOf } from "../support/process-usage.ts";
import { MEMORY_PUTS } from "../support/results.ts";
import type { Contender } from "../systems/contenders.ts";
import { KEY_COUNT, TRANSACTION } from "../systems/requests.ts";
import type { Recorder } from "./recorder.ts";
import { send } from "./speed.ts";

const CLIENTS = 16;

/** Measures the leader's resident memory after the start, and after many puts. A quick run skips the puts. */
export async function measureMemory(
  recorder: Recorder,
  contenders: readonly Contender[],
  isQuick: boolean,
): Promise<void> {
  await recorder.measure("memory", contenders, 1, async (contender) => {
    await using cluster = contender.create();
    const pid = cluster.pid(await cluster.start());
    const freshMiB = memoryOf(pid).now / 2 ** 20;
    if (isQuick) return { freshMiB };
    await cluster.createKeys(KEY_COUNT);
    await send(cluster, TRANSACTION, CLIENTS, MEMORY_PUTS / TRANSACTION.putsPerWrite);
    await cluster.idle();
    return { freshMiB, afterMiB: memoryOf(pid).now / 2 ** 20 };
  });
}
