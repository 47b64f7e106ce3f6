import { expect, test } from "vitest";
import type { RpcClient } from "../../../../shared/peers/rpc-client.ts";
import type { SnapshotPart } from "../../../../shared/replica/messages.ts";
import { SnapshotFrameReader } from "../../../../shared/replica/snapshots/frames.ts";
import { SnapshotSender } from "../../../../shared/replica/snapshots/snapshot-sender.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import { noopEntry } from "../../../support/virtual/entries.ts";
import { cluster } from "../../../support/virtual/world.ts";

// A follower requests nothing after the end frame. A sender that waited for another request would block compaction.
test.for([true, false])(
  "the part that completes a snapshot ends the transfer, whatever its size (the leader has clients: %s)",
  async (hasClients) => {
    const world = await cluster(["A"]);
    const { storage, store } = world.leader;
    await world.answer(world.leader.execute("SET k=v"));
    await world.run(5000);
    const log = LogStore.open(storage, { id: "A", mintStoreId: () => "unused" });
    const counters = { reads: 0 };
    const context = {
      id: "A",
      options: { storage, host: { random32: () => 6 } },
      applier: { copyState: () => store.copy() },
      raft: { lastIndex: log.lastIndex, termAt: () => 1, untakenEntryAt: (at: number) => noopEntry(at, 1) },
      log,
      clock: { now: () => 0 },
      reporter: { counters },
    };
    const parts: SnapshotPart[] = [];
    const rpc = { post: (part: SnapshotPart) => parts.push(part) };
    const sender = new SnapshotSender(context as never, rpc as unknown as RpcClient);

    /** Reads a whole snapshot: one byte, and then parts of `maxBytes`. Returns its size. */
    const transfer = (maxBytes: number): number => {
      const frames = new SnapshotFrameReader();
      for (let offset = 0; ;) {
        const size = offset === 0 ? { snapshot: 0, maxBytes: 1 } : { snapshot: 7, maxBytes };
        sender.answer({ type: "SnapshotRequest", from: "F", to: "A", offset, after: 0, ...size }, 0);
        if (hasClients) counters.reads++;
        const { bytes, isLast } = parts.pop()!;
        const isComplete = [...frames.read(bytes)].at(-1)?.kind === "end";
        expect(bytes.length).toBeGreaterThan(0);
        expect(isLast).toBe(isComplete);
        offset += bytes.length;
        if (isComplete) return offset;
      }
    };
    const size = transfer(1 << 20);
    for (let maxBytes = size - 3; maxBytes <= size + 1; maxBytes++) {
      expect(transfer(maxBytes)).toBe(size);
      expect(sender.areRead).toBe(false);
    }
    expect(sender.givenTo("F")).toBe(log.applied);
  },
);
