import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import type { PlatformStorage } from "../platform/platform-types.ts";

const KEY = "lost-leader";

/**
 * Remembers across evictions that a node has lost contact with its leader, or with its majority. Such a node must not start
 * with its stored leader: if it is still cut off, it would accept writes whose outcome it can never learn.
 */
export class LeaderLoss {
  readonly #kv: PlatformStorage["kv"];
  #isLost: boolean;

  constructor({ kv }: PlatformStorage) {
    this.#kv = kv;
    this.#isLost = kv.get(KEY) === true;
  }

  get isLost(): boolean {
    return this.#isLost;
  }

  notice(trace: NodeEvent["trace"]): void {
    if (trace.type === "leader" || trace.type === "follows") this.#store(false);
    else if (trace.type === "pre-candidate" && trace.cause === "timeout") this.#store(true);
    else if (trace.type === "stepped-down" && trace.cause === "no-quorum") this.#store(true);
    else if (trace.type === "gave-up") this.#store(true);
  }

  #store(isLost: boolean): void {
    if (isLost === this.#isLost) return;
    try {
      if (isLost) this.#kv.put(KEY, true);
      else this.#kv.delete(KEY);
      this.#isLost = isLost;
    } catch {
      // Safety does not depend on this record, and the node's own writes report a full storage.
    }
  }
}
