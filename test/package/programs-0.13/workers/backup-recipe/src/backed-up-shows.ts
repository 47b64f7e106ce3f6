// src/backed-up-shows.ts
import { DurableObject, env } from "cloudflare:workers";
import { defineObject, RaftLiteError } from "raft-lite";
import { createRaftGroups } from "raft-lite/worker";

const BACKUP_DELAY_MS = 3_600_000;

// The last two fields are optional, so existing groups need no migration.
type State = { holds: Map<string, number>; version?: string; backupAt?: number };

function changed(state: State) {
  state.version = crypto.randomUUID();
  state.backupAt ??= Date.now() + BACKUP_DELAY_MS;
}

const show = defineObject({
  initial: (): State => ({ holds: new Map() }),
  commands: {
    hold(state, seat: string) {
      if (state.holds.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      state.holds.set(seat, Date.now() + 600_000);
      changed(state);
    },
    expire(state) {
      for (const [seat, until] of state.holds) if (until <= Date.now() && state.holds.delete(seat)) changed(state);
    },
    // Schedules the next backup first, in case this one fails or misses a concurrent change.
    beginBackup(state) {
      if ((state.backupAt ?? Infinity) > Date.now()) return undefined;
      state.backupAt = Date.now() + BACKUP_DELAY_MS;
      return state.version;
    },
    endBackup(state, version: string) {
      if (state.version === version) delete state.backupAt;
    },
  },
  reads: { held: (state) => [...state.holds.keys()] },
  // An object has one alarm, so the backup shares it with the holds.
  alarmAt: (state) => Math.min(state.backupAt ?? Infinity, ...state.holds.values()),
});

export const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  async alarm(group, name) {
    try {
      await group.expire();
    } finally {
      // Back up even if your own work above throws.
      const version = await group.beginBackup();
      if (version !== undefined) {
        await backUp(name);
        await group.endBackup(version);
      }
    }
  },
});

export async function backUp(name: string): Promise<string> {
  return await save(name, await shows.export(name));
}

/** Sets a group back to its last backup before this time. */
export async function restore(name: string, before: Date) {
  const key = (await lastBackups(before, `${encodeURIComponent(name)}/`)).get(name);
  if (key === undefined) throw new Error(`${name} has no backup before ${before.toISOString()}`);
  return await restoreKey(key);
}

/** Saves a group's present state, and then replaces it with this backup. */
export async function restoreKey(key: string) {
  const name = decodeURIComponent(key.split("/")[0]!);
  const text = await retry(async () => (await env.COPIES.get(key))?.text());
  if (text === undefined) throw new Error(`there is no backup ${key}`);
  const present = await shows.export(name).catch((error) => {
    if (error.code !== "no-group") throw error;
  });
  const undo = present ? await save(name, present, "/undo") : null;
  await shows.import(name, text).catch((error) => {
    throw new Error(`${error.message} (undo: ${undo})`);
  });
  // Make the restored state the newest backup. The group is restored even if this fails.
  const isBackedUp = await save(name, text).then(Boolean, () => false);
  return { name, from: key, undo, isBackedUp };
}

export async function restoreMany(names: Iterable<string>, before: Date) {
  const restored = [];
  const failed = [];
  for (const name of new Set(names)) {
    try {
      restored.push(await restore(name, before));
    } catch (error) {
      failed.push({ name, error: String(error) });
    }
  }
  return { restored, failed };
}

/** Sets back every group that has a backup before this time, damaged or not. */
export async function restoreAll(before: Date) {
  return await restoreMany((await lastBackups(before)).keys(), before);
}

async function save(name: string, text: string, suffix = "") {
  const key = `${encodeURIComponent(name)}/${new Date().toISOString()}${suffix}`;
  await retry(() => env.COPIES.put(key, text));
  return key;
}

/** Maps each group to the key of its last backup before this time. States that a restore has replaced do not count. */
async function lastBackups(before: Date, prefix = "") {
  const keys = new Map<string, string>();
  for (let options: R2ListOptions = { prefix }; ; ) {
    const page = await retry(() => env.COPIES.list(options));
    for (const { key } of page.objects) {
      const [name = "", time = "", undo] = key.split("/");
      if (!undo && new Date(time) < before) keys.set(decodeURIComponent(name), key);
    }
    if (!page.truncated) return keys;
    options = { prefix, cursor: page.cursor };
  }
}

/** Retries R2's temporary errors: InternalError and ServiceUnavailable. */
async function retry<Result>(call: () => Promise<Result>): Promise<Result> {
  for (const pauseMs of [1000, 2000, 4000]) {
    try {
      return await call();
    } catch (error) {
      if (!/\((10001|10043)\)/.test(String(error))) throw error;
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
  return await call();
}
