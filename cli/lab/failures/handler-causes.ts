import type { LabCluster } from "../cluster/cluster.ts";
import { printedError } from "../cluster/printed-errors.ts";
import type { EndedRpc } from "../evidence/rpcs/traffic.ts";
import type { Cause } from "../evidence/rules.ts";

/** This many failed RPCs in a row indicate a bug. */
const RPCS_IN_A_ROW = 4;
const NO_ROUTE = [404, 405, 501];

/** Detects a broken handler: the last RPCs of one type have all ended in an error. */
export function failingHandler(cluster: LabCluster): Cause | undefined {
  for (const type of ["vote", "append"] as const) {
    const rpcs = cluster.observer.traffic.ofType(type).slice(-RPCS_IN_A_ROW);
    if (rpcs.length < RPCS_IN_A_ROW || !rpcs.every(isError)) continue;
    const last = rpcs.at(-1)!;
    return causeOfError(cluster, last, `The last ${rpcs.length} requests to ${last.request.route} failed.`);
  }
  return undefined;
}

/**
 * Whether the RPC's handler failed, as opposed to rejecting the RPC by Raft's rules. A response with a term never counts as
 * a failure, because some programs send ordinary rejections with an HTTP error status.
 */
export function isError({ reply, status }: EndedRpc): boolean {
  return reply === null || (reply.term === null && (status! >= 500 || NO_ROUTE.includes(status!)));
}

export function causeOfError({ observer }: LabCluster, rpc: EndedRpc, before: string): Cause {
  const { to, status, request } = rpc;
  const printed = printedError(observer, to);
  const text = `${before} ${to} ${status === null ? "did not respond to the last one" : `responded to the last one with HTTP ${status}`}.`;
  return {
    text: printed?.id === to ? `${text} It printed: ${printed.text}` : text,
    rpcs: [rpc],
    hint: NO_ROUTE.includes(status ?? 0)
      ? `The caller uses ${request.route}, but the server has no such route. Check the spelling on both sides.`
      : `The ${request.route} handler throws or blocks before it responds. Send it the request from this report manually, and check the node's output.`,
  };
}
