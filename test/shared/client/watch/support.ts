import { vi } from "vitest";
import type { Watch } from "../../../../shared/client/watch/watch.ts";
import type { Seen } from "../support.ts";
import { absent, breathe, found, row, success } from "../support.ts";

/** A fake store with one key, which blocks reads like a node. `release` simulates a leader change. */
export class OneKey {
  index = 1;
  /** Index of the newest change to the key. */
  changed = 0;
  value: string | null = null;
  readonly #waiting = new Set<() => void>();

  set(value: string | null): void {
    this.index++;
    this.changed = this.index;
    this.value = value;
    this.release();
  }

  /** Simulates a write to another key: the index advances, but no blocking read returns. */
  other(): void {
    this.index++;
  }

  release(): void {
    for (const wake of this.#waiting) wake();
    this.#waiting.clear();
  }

  /** Simulates replacing the cluster with a different cluster. */
  replace(value: string | null, index: number): void {
    this.index = index;
    this.changed = index;
    this.value = value;
    this.release();
  }

  readonly answer = async ({ query, signal }: Seen): Promise<Response> => {
    const index = Number(query.get("index") ?? 0);
    if (index !== 0 && index <= this.index && this.changed <= index) {
      const waitMs = Number(/^(\d+)ms$/.exec(query.get("wait") ?? "")?.[1]);
      await new Promise<void>((resolve, reject) => {
        const timer = setTimeout(resolve, waitMs);
        const done = () => {
          clearTimeout(timer);
          resolve();
        };
        this.#waiting.add(done);
        signal.addEventListener("abort", () => {
          clearTimeout(timer);
          reject(signal.reason);
        });
      });
    }
    return this.value === null ? absent(this.index) : found(this.index, row("x", this.value, this.changed));
  };
}

export function texts(states: readonly { entry: { text(): string } | null }[]): (string | null)[] {
  return states.map(({ entry }) => entry?.text() ?? null);
}

/** Collects the states of a watch until the watch ends or the test stops it. */
export function follow<State>(states: Watch<State>) {
  const seen: State[] = [];
  const ended = (async () => {
    for await (const state of states) seen.push(state);
  })();
  ended.catch(() => undefined);
  return {
    seen,
    ended,
    stop: async () => {
      await success(states.return());
      await success(ended);
    },
  };
}

/** Advances virtual time, and lets pending work finish. */
export async function pass(ms: number): Promise<void> {
  await breathe();
  const endsAt = performance.now() + ms;
  while (performance.now() < endsAt) {
    await vi.advanceTimersByTimeAsync(Math.min(50, endsAt - performance.now()));
    await breathe();
  }
}
