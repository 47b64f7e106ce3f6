import { defineObject, RaftLiteError } from "../../../exports/main.ts";
import type { BackupOptions } from "../../../exports/worker.ts";
import { createRaftGroups } from "../../../exports/worker.ts";
import type { PlatformBucket } from "../../../worker/platform/platform-types.ts";
import { pause, VirtualPlatform } from "./platform.ts";

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;

/** An R2 bucket in memory. Its pages are short, as R2's may be. */
class MemoryBucket implements PlatformBucket {
  /** `at` is when the object was stored. */
  readonly objects = new Map<string, { readonly text: string; readonly at: number }>();
  /** Runs before each call, and may throw or wait. */
  disturb: (method: string, key?: string) => unknown = () => undefined;

  async #reach(method: string, key?: string): Promise<void> {
    await pause(50);
    await this.disturb(method, key);
  }

  async put(key: string, value: string | Uint8Array): Promise<void> {
    await this.#reach("put", key);
    const text = typeof value === "string" ? value : new TextDecoder().decode(value);
    this.objects.set(key, { text, at: Date.now() });
  }

  async get(key: string) {
    await this.#reach("get", key);
    const found = this.objects.get(key);
    return found === undefined ? null : { text: async () => found.text };
  }

  async list({ prefix, cursor = "" }: { prefix: string; cursor?: string }) {
    await this.#reach("list");
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > cursor).sort();
    const objects = keys.slice(0, 3).map((key) => ({ key }));
    return keys.length > 3
      ? { objects, truncated: true as const, cursor: keys[2]! }
      : { objects, truncated: false as const };
  }

  async delete(keys: string[]): Promise<void> {
    await this.#reach("delete");
    for (const key of keys) this.objects.delete(key);
  }

  /** When `note` was first in a backup, or Infinity. */
  savedAt(note: string): number {
    const holding = [...this.objects.values()].filter(({ text }) => text.includes(JSON.stringify(note)));
    return Math.min(...holding.map(({ at }) => at));
  }
}

const notebookOf = (define: typeof defineObject) =>
  define({
    initial: () => ({ notes: [] as string[], alarmAt: null as number | null }),
    commands: {
      note(state, text: string, { index }) {
        state.notes.push(text);
        return index;
      },
      plan: (state, at: number | null) => void Object.assign(state, { alarmAt: at }),
      refuse() {
        throw new RaftLiteError("refused", "no", { status: 409 });
      },
    },
    reads: { notes: (state) => state.notes },
    alarmAt: ({ alarmAt }) => alarmAt,
  });

/** Groups of notebooks with a bucket. `deploy` resets all members, with other backup options or another release. */
export function openBackedUpGroups(options: Partial<BackupOptions> | null = {}, alarm?: () => unknown) {
  const platform = new VirtualPlatform({ hibernates: true });
  platform.latencyMs = 20;
  const bucket = new MemoryBucket();
  platform.env.COPIES = bucket;
  function deploy(backups: Partial<BackupOptions> | null = {}, release = { createRaftGroups, defineObject }) {
    const groups = release.createRaftGroups(class {}, {
      env: platform.env,
      machine: notebookOf(release.defineObject),
      async alarm(group) {
        await alarm?.();
        await group.plan(null);
      },
      backups: backups === null ? undefined : { bucket: "COPIES", ...backups },
    });
    platform.Class = groups.Member;
    platform.reset();
    return groups;
  }
  const groups = deploy(options);
  const health = async () =>
    (await (await groups.fetch(new Request("http://localhost/g/room/health"))).json()) as {
      warning?: string;
    };
  return { platform, bucket, groups, room: groups.getByName("room"), deploy, health };
}
