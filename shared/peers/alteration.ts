import type { NodeTrace } from "../replica/observe/events.ts";
import { isAltered } from "./wire/checksum.ts";

/** Returns the event to report if a decoder has thrown `error` for a wrong checksum, and otherwise null. */
export function alterationOf(error: unknown, address: string | null): NodeTrace | null {
  if (!isAltered(error)) return null;
  const message =
    `Warning: dropped a message from ${address ?? "a peer"} that does not match its checksum. ` +
    "If this repeats, check the network hardware and proxies between the nodes";
  return { type: "refused", peer: null, address, code: "bad-message", message };
}
