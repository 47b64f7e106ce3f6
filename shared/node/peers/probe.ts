import type { NodeContext } from "../node-context.ts";
import type { RequestHead } from "../wire/messages.ts";
import { decodeResponse, encodeExchange } from "../wire/wire.ts";
import { problemOf } from "./peer-reach.ts";

/** Asks which node is at `head.to`, and records nothing of the answer. Resolves as a `Probe` does (member-addresses.ts). */
export async function probe(
  { options }: NodeContext,
  head: RequestHead,
  storeId: string,
): Promise<string | null> {
  const call = encodeExchange({ ...head, messages: [] });
  try {
    const { status, body } = await options.host.transport.post(
      head.to,
      call,
      2 * options.timings.electionTimeoutMinMs,
    );
    return status === 200 ? mismatchOf(body as string, head.id, storeId) : `answers with status ${status}`;
  } catch (error) {
    return problemOf(error);
  }
}

function mismatchOf(body: string, self: string, storeId: string): string | null {
  try {
    const other = decodeResponse(body, self);
    return other.storeId === storeId ? null : `leads to another node, ${other.id}`;
  } catch {
    return "is no node";
  }
}
