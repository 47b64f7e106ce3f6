import { expect, test, vi } from "vitest";
import { AnsweringPeers } from "../../../ec2-node/peers/answering-peers.ts";

test("an RPC of 30 kB gets extra time, because it needs two seconds at 128 kbit/s", ({ onTestFinished }) => {
  const now = vi.spyOn(performance, "now").mockReturnValue(1200);
  onTestFinished(() => now.mockRestore());
  const answering = new AnsweringPeers();
  answering.record("B");
  expect(answering.extraMs("B", 30_000, 0)).toBe(675);
});
