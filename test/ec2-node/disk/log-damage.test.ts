import { cp, open, readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, it } from "vitest";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { command } from "../../shared/storage/entries.ts";
import { withDirectory } from "../../shared/storage/support.ts";

const A = { id: "A", mintStoreId: () => "store-1" };
const HEADER_BYTES = 32;
const FRAME_BYTES = 24 + 4096;

async function flipBit(path: string, at: number): Promise<void> {
  const file = await open(path, "r+");
  const byte = Buffer.alloc(1);
  await file.read(byte, 0, 1, at);
  await file.write(Buffer.of(byte[0]! ^ 4), 0, 1, at);
  await file.close();
}

it(
  "a flipped bit in the write-ahead log never silently drops the transactions after it",
  { tags: "long" },
  () =>
    withDirectory(async (directory) => {
      const source = join(directory, "source");
      const storage = openNodeStorage(source);
      const log = LogStore.open(storage, A);
      storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: "A" }));
      for (let index = 1; index <= 30; index++) {
        storage.transactionSync(() => log.append([command(index, 1)]));
        await storage.sync();
      }
      const whole = await readFile(join(source, "raft.sqlite-wal"));
      const frames = (whole.length - HEADER_BYTES) / FRAME_BYTES;
      expect(frames).toBeGreaterThan(30);

      const inHeader = [0, 9, 17, 25];
      const inFrames = [0, 4, 9, 17, 2000].map(
        (at, nth) => HEADER_BYTES + Math.floor((nth * frames) / 8) * FRAME_BYTES + at,
      );
      for (const at of [...inHeader, ...inFrames]) {
        const copy = join(directory, `${at}`);
        await cp(source, copy, { recursive: true });
        const path = join(copy, "raft.sqlite-wal");
        await flipBit(path, at);
        const damaged = await readFile(path);
        expect(() => openNodeStorage(copy), `byte ${at}`).toThrow(
          /^The database in data directory \S+ is damaged \(.*write-ahead log.*\)\. Nothing was changed/,
        );
        expect((await readFile(path)).equals(damaged)).toBe(true);
      }
      await storage.close();
    }),
);
