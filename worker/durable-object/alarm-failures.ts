import type { NodeOptions } from "../../shared/node/node-options.ts";
import type { PlatformStorage } from "../platform/platform-types.ts";

const KEY = "alarm-failures";

/** Keeps `NodeOptions.alarmFailures` in the object's key-value storage. */
export function alarmFailuresIn({ kv }: PlatformStorage): NodeOptions["alarmFailures"] {
  return {
    read(index) {
      const kept = kv.get(KEY) as { index: number; count: number } | undefined;
      return kept?.index === index ? kept.count : 0;
    },
    write: (index, count) => kv.put(KEY, { index, count }),
  };
}
