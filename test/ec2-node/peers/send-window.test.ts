import { expect, test } from "vitest";
import { SendWindow } from "../../../ec2-node/peers/send-window.ts";
import { Scheduler } from "../../../sim/cluster/scheduler.ts";
import { Random } from "../../../sim/random.ts";
import { seeds } from "../../support/seed.ts";

const PACKET_BYTES = 1448;
/** The shortest default election timeout, less one heartbeat interval. */
const MAX_QUEUE_MS = 450;
/** The smallest window would take 73 round trips for 300 kB. */
const MAX_ROUND_TRIPS = 25;
const MEGABYTE = Buffer.alloc(1_000_000);

/** Simulates a network link with an unbounded send queue, in virtual time. The peer acknowledges every packet. */
class Link {
  readonly scheduler = new Scheduler();
  bytesPerMs: number;
  roundTripMs: number;
  /** The longest time that a packet has waited in the link's queue. */
  maxQueueMs = 0;
  /** The share of the time in which the sender waits for input. */
  idleShare = 1;
  writes = 0;
  /** Returns a further delay of one packet. TCP keeps the order, so later packets wait for it. */
  extraMs = () => 0;
  #freeAt = 0;

  constructor(bytesPerMs: number, roundTripMs: number) {
    this.bytesPerMs = bytesPerMs;
    this.roundTripMs = roundTripMs;
  }

  /** Opens a stream. The returned function sends frames, and resolves with the time that they took to arrive. */
  stream(isSteady = false): (...frames: Buffer[]) => Promise<number> {
    const { scheduler } = this;
    let sent = 0;
    let arrived = 0;
    let arrivedAt = 0;
    let lastAt = 0;
    const write = ({ length }: Buffer) => {
      this.writes++;
      for (let left = length; left > 0; left -= PACKET_BYTES) {
        const bytes = Math.min(left, PACKET_BYTES);
        sent += bytes;
        const offset = sent;
        this.#freeAt = Math.max(this.#freeAt, scheduler.now) + bytes / this.bytesPerMs;
        this.maxQueueMs = Math.max(this.maxQueueMs, this.#freeAt - scheduler.now);
        lastAt = Math.max(lastAt, this.#freeAt + this.roundTripMs + this.extraMs());
        scheduler.at(lastAt, () => {
          arrived = offset;
          arrivedAt = scheduler.now;
          window.confirm(offset, "receipt");
        });
      }
    };
    const window = new SendWindow(write, 2 * this.roundTripMs, {
      now: () => scheduler.now,
      idle: () => scheduler.now * this.idleShare,
    });
    // Under a steady load of small RPCs, the stream is never empty.
    const sendSmall = () => {
      window.add(Buffer.alloc(100));
      scheduler.after(Math.max(5, this.roundTripMs / 2), sendSmall);
    };
    if (isSteady) sendSmall();
    return async (...frames) => {
      const startedAt = scheduler.now;
      const end = frames.map((frame) => window.add(frame)).at(-1)!;
      while (arrived < end) if (!(await scheduler.step())) expect(arrived).toBe(end);
      return arrivedAt - startedAt;
    };
  }

  async pause(ms: number): Promise<void> {
    this.scheduler.after(ms, () => undefined);
    while (await this.scheduler.step());
  }
}

test.each([
  ["2 Mbit/s", 250, 2, 200],
  ["2 Mbit/s with high latency", 250, 100, 300],
  ["512 kbit/s", 64, 20, 400],
])(
  "at %s, a large frame uses the full bandwidth without building a long queue",
  async (_link, bytesPerMs, roundTripMs, maxMs) => {
    const link = new Link(bytesPerMs, roundTripMs);
    expect(await link.stream()(MEGABYTE)).toBeLessThan((1.1 * MEGABYTE.length) / bytesPerMs);
    expect(link.maxQueueMs).toBeLessThan(maxMs);
  },
);

test("the send window paces many small frames like one large frame", async () => {
  const link = new Link(250, 2);
  expect(await link.stream()(...Array.from({ length: 100 }, () => Buffer.alloc(10_000)))).toBeLessThan(4400);
  expect(link.maxQueueMs).toBeLessThan(200);
});

test("on a fast link, a small frame takes one socket write, and so does a large frame once the send window has grown", async () => {
  const link = new Link(1_000_000, 0.2);
  const send = link.stream();
  await send(Buffer.alloc(16_000));
  expect(link.writes).toBe(1);
  expect(await send(MEGABYTE)).toBeLessThan(2);
  await send(MEGABYTE);
  link.writes = 0;
  await send(MEGABYTE);
  expect(link.writes).toBeLessThanOrEqual(2);
});

test("a send window that was learned on a fast link is reset after an idle period", async () => {
  const link = new Link(1_000_000, 0.2);
  const send = link.stream();
  await send(MEGABYTE);
  await link.pause(1100);
  link.bytesPerMs = 250;
  await send(MEGABYTE);
  expect(link.maxQueueMs).toBeLessThan(200);
});

test("the send window adapts when the round-trip time grows", async () => {
  const link = new Link(100_000, 1);
  const send = link.stream();
  await send(MEGABYTE);
  link.roundTripMs = 100;
  for (let frame = 0; frame < 8; frame++) await send(MEGABYTE);
  expect(await send(MEGABYTE)).toBeLessThan(500);
});

test("the send window does not mistake delay from a busy sender for network congestion", async () => {
  const link = new Link(100_000, 1);
  link.idleShare = 0.01;
  const send = link.stream();
  const sending = send(MEGABYTE);
  link.roundTripMs = 100;
  expect(await sending).toBeLessThan(1200);
});

test("on paths that change, with jitter and loss, a large frame neither crawls nor holds up heartbeats", {
  tags: "long",
}, async () => {
  const failures: object[] = [];
  for (const seed of seeds(60)) {
    const random = new Random(seed, "path");
    const between = (low: number, high: number) => low * (high / low) ** (random.int(0, 1000) / 1000);
    const link = new Link(125 * between(1, 1000), between(1, 300));
    const [jitterMs, loss] = [random.pick([0, 5, 20]), random.pick([0, 0.001, 0.01])];
    link.extraMs = () => random.int(0, jitterMs) + (random.chance(loss) ? link.roundTripMs : 0);
    const send = link.stream(true);
    const frame = MEGABYTE.subarray(0, 300_000);
    for (let round = 0, oldPathMs = 0; round < 4; round++) {
      // TCP first delivers what is still on the old path.
      const tookMs = (await send(frame)) - Math.max(0, oldPathMs - link.roundTripMs);
      oldPathMs = link.roundTripMs;
      const { bytesPerMs, roundTripMs, maxQueueMs } = link;
      const roundTrips = (tookMs - (1.3 * frame.length) / bytesPerMs) / (roundTripMs + jitterMs + 10);
      if (roundTrips > MAX_ROUND_TRIPS || maxQueueMs > MAX_QUEUE_MS)
        failures.push({ seed, round, bytesPerMs, roundTripMs, jitterMs, loss, roundTrips, maxQueueMs });
      link.roundTripMs = random.chance(0.5) ? between(1, 300) : Math.min(300, 1.5 * roundTripMs);
    }
  }
  expect(failures).toEqual([]);
});

test.each([2, 4])("%i streams that share 2 Mbit/s do not raise each other's queue", async (count) => {
  const link = new Link(250, 2);
  const streams = Array.from({ length: count }, () => link.stream(true));
  await Promise.all(
    streams.map(async (send) => {
      for (let frames = 0; frames < 6; frames++) await send(MEGABYTE.subarray(0, 100_000));
    }),
  );
  expect(link.maxQueueMs).toBeLessThan(MAX_QUEUE_MS);
});

test.each([
  [10, 150, 1],
  [150, 300, 1],
  [1, 300, 0.5],
])(
  "a loaded stream recovers after its round trip has grown from %i to %i ms, at an idle share of %d",
  async (beforeMs, afterMs, idleShare) => {
    const link = Object.assign(new Link(12_500, beforeMs), { idleShare });
    const send = link.stream(true);
    await send(MEGABYTE);
    link.roundTripMs = afterMs;
    for (let frames = 0; frames < 10; frames++)
      expect(await send(MEGABYTE.subarray(0, 300_000))).toBeLessThan(15 * afterMs);
  },
);

test("a fall of the bandwidth to a fifth does not hold up heartbeats", async () => {
  const link = new Link(1250, 10);
  const send = link.stream();
  await send(MEGABYTE);
  link.bytesPerMs = 250;
  await send(MEGABYTE);
  expect(link.maxQueueMs).toBeLessThan(MAX_QUEUE_MS);
});
