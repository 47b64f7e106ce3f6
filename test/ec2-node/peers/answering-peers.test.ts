import { expect, onTestFinished, test, vi } from "vitest";
import { AnsweringPeers } from "../../../ec2-node/peers/answering-peers.ts";

/** Half of 128 kbit/s. Ten heartbeats a second, of about 1 kB each, take the rest. */
const BYTES_PER_MS = 8;

function extraMsAfter(waitedMs: number, bytes: number): number {
  const now = vi.spyOn(performance, "now").mockReturnValue(waitedMs);
  onTestFinished(() => now.mockRestore());
  const answering = new AnsweringPeers();
  answering.record("B");
  return answering.extraMs("B", bytes, 0);
}

test.each([12_000, 30_000, 1 << 20])(
  "an RPC of %i bytes gets the time that it needs at 128 kbit/s, but not twice that",
  (bytes) => {
    const neededMs = bytes / BYTES_PER_MS;
    expect(extraMsAfter(neededMs, bytes)).toBeGreaterThan(0);
    expect(extraMsAfter(2 * neededMs, bytes)).toBeLessThan(0);
  },
);
