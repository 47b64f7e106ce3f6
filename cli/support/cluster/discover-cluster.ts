import { fieldsOf } from "../../../shared/util/json.ts";
import { replyOrReason, requestJson } from "./http-json.ts";
import type { NodeReport, ReportedStatus } from "./node-report.ts";
import { readHealth, readStatus, reportOf } from "./node-report.ts";
import { isGivenServer, RELAY_TIMEOUT_MS, relayAt, relayedUrl } from "./relay.ts";

type ReportedPeer = ReportedStatus["peers"][number];
type StatusAnswer = Extract<NodeReport, { readonly status: ReportedStatus }>;

/** Adds a report for each member that `given` lacks, and then sorts the reports by id. */
export async function withOtherMembers(
  given: readonly NodeReport[],
  token: string | null,
  timeoutMs: number,
): Promise<readonly NodeReport[]> {
  const answers = given.filter((report) => report.status !== null);
  // Prefer the leader's response, because the leader has the newest member list.
  const source = answers.find(({ status }) => status.state === "Leader") ?? answers[0];
  if (source === undefined) return given;
  const others = source.status.peers.filter(
    ({ id, address }) => !given.some(({ url, status }) => url === address || status?.node === id),
  );
  // Avoid listing a member twice. A given URL that does not respond may be another address of a missing member, such as its
  // public one. So query the missing members only if they outnumber such URLs.
  const silent = given.filter(
    ({ url, status }) => status === null && !source.status.peers.some(({ address }) => address === url),
  );
  if (others.length <= silent.length) return given;
  const urls = given.map(({ url }) => url);
  const found = await Promise.all(
    others.map((peer) => {
      const ask = token === null || isGivenServer(urls, peer.address) ? reportOfPeer : reportByRelay;
      return ask(source, peer, token, timeoutMs);
    }),
  );
  const idOf = ({ url, status }: NodeReport): string =>
    status?.node ?? source.status.peers.find(({ address }) => address === url)?.id ?? "~";
  return [...given, ...found].sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
}

/**
 * Queries a member directly, or else through `source`. Behind a tunnel or firewall, the member's address may be unreachable
 * or lead to another node.
 */
async function reportOfPeer(
  source: StatusAnswer,
  { id, address: url }: ReportedPeer,
  token: string | null,
  timeoutMs: number,
): Promise<NodeReport> {
  const direct = await reportOf(url, token, timeoutMs);
  if (id === null || isMember(source, id, direct.status)) return direct;
  const relayed = await askThrough(source, id, token);
  if (relayed.status !== null) return { url, status: relayed.status, healthy: false };
  if (direct.status !== null)
    return { url, ...relayed, reason: "a different node responded at this address" };
  return { url, ...relayed, reason: direct.reason, ...(direct.isDenied && { isDenied: true }) };
}

/**
 * Queries a member through the node `source`, because the token may be sent only to addresses that the user gave. Only
 * /health, which needs no token, is requested from the member directly.
 */
async function reportByRelay(
  source: StatusAnswer,
  { id, address: url }: ReportedPeer,
  token: string | null,
  timeoutMs: number,
): Promise<NodeReport> {
  const [health, relayed] = await Promise.all([
    replyOrReason(`${url}/health`, { timeoutMs }),
    id === null ? { status: null } : askThrough(source, id, token),
  ]);
  if (relayed.status === null) {
    const advice = `no response via ${source.status.node}; add this address to --url`;
    return { url, ...relayed, reason: typeof health === "string" ? health : advice };
  }
  const isOwn = typeof health !== "string" && fieldsOf(health.body).node === id;
  return { url, status: relayed.status, ...(isOwn ? readHealth(health) : { healthy: false }) };
}

async function askThrough(
  source: StatusAnswer,
  id: string,
  token: string | null,
): Promise<{ status: ReportedStatus } | { status: null; isUnconfirmed?: true }> {
  const request = { token, timeoutMs: RELAY_TIMEOUT_MS };
  const relay = await relayAt(source.url, request);
  const reply = relay && (await requestJson(relayedUrl(relay, id, "/v1/observe"), request).catch(() => null));
  const status = reply?.status === 200 ? readStatus(reply.body) : null;
  if (isMember(source, id, status)) return { status };
  return { status: null, ...(fieldsOf(reply?.body).code !== "node-unreachable" && { isUnconfirmed: true }) };
}

function isMember(
  { status: own }: StatusAnswer,
  id: string,
  status: ReportedStatus | null,
): status is ReportedStatus {
  return status?.node === id && (status.clusterId ?? own.clusterId) === own.clusterId;
}
