import type { SurveyingNode } from "../../shared/membership/auto-join.ts";
import { refusalBy, unreadableRefusal } from "../../shared/membership/identity/peer-refusals.ts";
import { failureOfError } from "../../shared/peers/rpc-failure.ts";
import type { Introduction } from "../../shared/peers/wire/exchange.ts";
import { decodeResponse, encodeExchange } from "../../shared/peers/wire/wire.ts";
import type { TransportReply } from "../../shared/replica/ports.ts";
import type { SurveyResult } from "./decision.ts";

/** Asks every address in the peer list which cluster it is in, without asking to join. Never rejects. */
export function survey(node: SurveyingNode): Promise<SurveyResult[]> {
  const { joins: _joins, ...self } = node.introduction();
  return Promise.all(
    node.addresses.map((address) => {
      const rpc = encodeExchange({ ...self, to: address, surveys: true, messages: [] });
      return node.host.transport.post(address, rpc, node.timeoutMs).then(
        (reply) => findingOf(address, reply, self),
        (error: unknown) => noAnswer(address, `${address} ${failureOfError(error).problem}`),
      );
    }),
  );
}

function findingOf(address: string, { status, body }: TransportReply, self: Introduction): SurveyResult {
  if (status !== 200) {
    const { refusal, clusterId } = refusalBy(address, status, body);
    const isTaken = clusterId !== null && (refusal.code === "wrong-store" || refusal.code === "duplicate-id");
    return isTaken ? { type: "id-taken", address, clusterId } : noAnswer(address, refusal.message, clusterId);
  }
  try {
    const { storeId, clusterId } = decodeResponse(body as string, self.id);
    return storeId === self.storeId
      ? { type: "self", address, clusterId: null }
      : { type: "answer", address, clusterId, storeId };
  } catch (error) {
    return noAnswer(address, unreadableRefusal(address, error).message);
  }
}

function noAnswer(address: string, problem: string, clusterId: string | null = null): SurveyResult {
  return { type: "no-answer", address, clusterId, problem };
}
