import type { ReplicaOptions } from "../replica/options.ts";
import type { TransportReply } from "../replica/ports.ts";
import { failureOfError, failureOfReply } from "./rpc-failure.ts";
import type { RequestHead } from "./wire/exchange.ts";
import { decodeResponse, encodeExchange } from "./wire/wire.ts";

/**
 * Checks that the node with `storeId` responds at `head.to`, without recording the response. Resolves with null if it does,
 * and otherwise with the problem (`AddressProbe` in member-addresses.ts).
 */
export function probe(
  { options }: { readonly options: ReplicaOptions },
  head: RequestHead,
  storeId: string,
): Promise<string | null> {
  const request = encodeExchange({ ...head, messages: [] });
  return options.host.transport.post(head.to, request, 2 * options.timings.electionTimeoutMinMs).then(
    (reply) => mismatchOf(reply, head.id, storeId),
    (error: unknown) => failureOfError(error).problem,
  );
}

function mismatchOf(reply: TransportReply, self: string, storeId: string): string | null {
  try {
    const other = decodeResponse(reply.body as string, self);
    return other.storeId === storeId ? null : `belongs to a different node, ${other.id}`;
  } catch {
    return failureOfReply(reply).problem;
  }
}
