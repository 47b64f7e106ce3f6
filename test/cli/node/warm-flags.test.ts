import v8 from "node:v8";
import { expect, onTestFinished, test, vi } from "vitest";
import { setWarmFlags } from "../../../cli/node/warm-flags.ts";

// Node 26 would print "Error: unrecognized flag" among a node's log lines.
test.each([
  ["24.21.0", true],
  ["26.15.1", false],
])("Node %s gets the flag that collects young buffers earlier: %s", (node, isSet) => {
  const real = Object.getOwnPropertyDescriptor(process.versions, "node")!;
  onTestFinished(() => void Object.defineProperty(process.versions, "node", real));
  Object.defineProperty(process.versions, "node", { ...real, value: node });
  const setFlags = vi.spyOn(v8, "setFlagsFromString").mockReturnValue();
  setWarmFlags();
  expect(setFlags).toHaveBeenCalledWith("--heap-growing-percent=200");
  expect(setFlags.mock.calls.some(([flag]) => flag.startsWith("--scavenger-"))).toBe(isSet);
});
