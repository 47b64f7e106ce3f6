import { expect, test } from "vitest";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended } from "./queue-support.ts";

/** The TTLs that the guide to locks names for Node. */
test.for([
  { fault: "crash", ttlMs: 2000, renewsAfterMs: 500 },
  { fault: "pause", ttlMs: 4000, renewsAfterMs: 1333 },
  { fault: "partition", ttlMs: 4000, renewsAfterMs: 1333 },
])(
  "a lock outlasts the leader's $fault just before a renewal, with a TTL of $ttlMs ms",
  { tags: "long" },
  async ({ fault, ttlMs, renewsAfterMs }) => {
    const { world, contender, crash } = await contended(["A", "B", "C"]);
    const lock = await world.answer(new Waiting(contender().client.lock("job", { ttlMs, lockDelayMs: 0 })));
    await world.run(ttlMs);
    await world.until(() => ttlMs - lock.remainingMs > 0.93 * renewsAfterMs);
    const { leader } = world;
    if (fault === "crash") crash(leader);
    else if (fault === "pause") leader.pause();
    else world.isolate(leader);
    await world.run(2 * ttlMs);
    expect(lock.lost.aborted).toBe(false);
    await world.answer(new Waiting(lock.release()));
  },
);
