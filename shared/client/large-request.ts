import type { ClientRequest, Connection, Exchanged } from "./exchange.ts";
import { exchange } from "./exchange.ts";
import { Limit, MAX_TIMER_MS, sleep } from "./limit.ts";

/** A request counts as large from this body size on. Smaller bodies upload quickly over any usable link. */
const MIN_BODY_LENGTH = 64 << 10;
const PROBE: ClientRequest = { method: "GET", target: "/v1/status/leader" };

/**
 * Like `exchange`, but lets a slow upload of a large request outlast `replyTimeoutMs`, because a retry would start again
 * from the first byte. `fetch` does not report upload progress, so a small probe request tests whether the node is alive.
 * The upload continues as long as the node answers a probe in the second half of each `replyTimeoutMs`.
 */
export async function exchangeWrite(
  connection: Connection,
  url: string,
  request: ClientRequest,
  replyTimeoutMs: number,
  limit: Limit,
): Promise<Exchanged> {
  if ((request.body?.length ?? 0) < MIN_BODY_LENGTH)
    return await exchange(connection, url, request, replyTimeoutMs, limit);
  const open = new Limit(MAX_TIMER_MS, limit.signal);
  const watch = async () => {
    for (let answers = true; answers; ) {
      await sleep(replyTimeoutMs / 2, open.signal);
      const probed = await exchange(connection, url, PROBE, replyTimeoutMs / 2, open);
      answers = probed.type === "reply" && probed.reply.status < 500;
      // Wait a little longer after a failed probe: a node that is shutting down refuses new connections, but may still
      // answer the pending request.
      if (!answers && probed.type !== "late") await sleep(replyTimeoutMs / 2, open.signal);
    }
    open.abort();
  };
  void watch();
  try {
    const exchanged = await exchange(connection, url, request, MAX_TIMER_MS, open);
    return exchanged.type === "over" && limit.reason === null ? { type: "late" } : exchanged;
  } finally {
    open.abort();
  }
}
