import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeStorageOptions } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import { PowerLossDisk } from "../../ec2-node/disk/power-loss.ts";
import { removeTemporary } from "../../support/machine.ts";
import type { StorageUnderTest } from "./storage-conformance.ts";

/** Runs `work` with a directory of its own and removes it afterwards. */
export async function withDirectory<Result>(work: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = await mkdtemp(join(tmpdir(), "raft-lite-"));
  try {
    return await work(directory);
  } finally {
    removeTemporary(directory);
  }
}

/** A WAL limit so small that ordinary tests go through many checkpoints. */
export const SHORT_WAL: NodeStorageOptions = { walLimitBytes: 64 * 1024 };

/** The Node host's adapter, on a disk that can lose power. */
export async function makeNodeStorage(): Promise<StorageUnderTest> {
  const root = await mkdtemp(join(tmpdir(), "raft-lite-"));
  const open: { close(): Promise<void> }[] = [];
  let machine = 0;
  let disk = new PowerLossDisk();
  const start = () => {
    disk = new PowerLossDisk();
    const storage = openNodeStorage(join(root, `${machine}`), { ...SHORT_WAL, files: disk });
    open.push(storage);
    return storage;
  };
  return {
    storage: start(),
    async restart() {
      await open.pop()?.close();
      return start();
    },
    async crash(random) {
      machine++;
      disk.crashInto(join(root, `${machine}`), random, random() < 0.5 ? 4096 : 512);
      return start();
    },
    async dispose() {
      for (const storage of open) await storage.close();
      removeTemporary(root);
    },
  };
}

/** Creates the simulator's storage adapter. `wrap` can inject a bug into it. */
export async function makeCrashingStorage(
  wrap: (storage: CrashingStorage) => CrashingStorage = (storage) => storage,
): Promise<StorageUnderTest> {
  let storage = wrap(new CrashingStorage());
  const replace = (next: CrashingStorage) => {
    storage = wrap(next);
    return storage;
  };
  return {
    storage,
    restart: async () => replace(storage.crash(Math.random, "all")),
    crash: async (random) => replace(storage.crash(random)),
    dispose: async () => {},
  };
}
