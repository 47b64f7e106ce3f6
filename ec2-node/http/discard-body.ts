import type { Readable } from "node:stream";
import { defer } from "../defer.ts";

/** A chunk has at most 64 KiB, so all refused bodies together get less of a turn than one peer can. */
const CHUNKS_PER_TURN = 16;

/** The bodies that wait to read their next chunk, in order. */
const waiting = new Set<Readable>();

/**
 * Reads and drops the rest of a refused request's body. The event loop gives every socket the same share, so hundreds of refused
 * uploads at full speed would starve replication and small requests, and cost their clients' locks.
 */
export function discardBody(body: Readable): void {
  body.on("data", () => {
    if (waiting.size === 0) defer(resumeSome);
    waiting.add(body.pause());
  });
  body.resume();
}

function resumeSome(): void {
  for (const body of waiting.values().take(CHUNKS_PER_TURN).toArray()) {
    waiting.delete(body);
    body.resume();
  }
  if (waiting.size > 0) defer(resumeSome);
}
