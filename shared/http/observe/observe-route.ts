import type { LogLine, NodeApi } from "../../node/api.ts";
import { isQueueKey } from "../../own-keys.ts";
import { quote } from "../../store/commands/quote.ts";
import type { Access } from "../access/access.ts";
import type { RouteContext, RoutedRequest, RouteHandler, StoreReader } from "../context.ts";
import { httpError } from "../http-error.ts";
import { idleSteps, jsonArrayBody } from "../json-array.ts";
import { badValue, parameter } from "../parameters.ts";
import { freshReply, jsonText } from "../reply.ts";
import type { HostFacts, ObserveReply, SeenLock, SeenLocks } from "./observe-reply.ts";

/** The page asks five times a second, so an answer stays small even when clients write long commands. */
const LOG_LINES = 50;
const COMMAND_LENGTH = 200;
const STEPS_PER_LINE = 32;
const RELAY_TIMEOUT_MS = 1500;
/** There may be tens of thousands of locks. */
const MOST_LOCKS_SHOWN = 40;
const MOST_LOCKS_SCANNED = 200;
const HOLDER_LENGTH = 80;

/** GET /v1/observe: all that the page shows of one node. It wakes no quiet cluster. */
export function observeRoute(
  context: RouteContext,
  store: StoreReader | null,
  facts: HostFacts = {},
): RouteHandler {
  const { node, host, pacer } = context;
  return async (request) => {
    const after = parameter(request, "after") ?? "0";
    if (!/^\d{1,15}$/.test(after)) throw badValue("after", after, "the number of an event");
    const other = parameter(request, "node") ?? node.id;
    // A Worker reaches each node under its id.
    if (other !== node.id && facts.workerPath === undefined) return await relay(context, other, request);
    const observed = node.observe?.({ run: parameter(request, "run") ?? "", number: Number(after) });
    const { log, ...status } = node.picture?.(LOG_LINES) ?? node.status(LOG_LINES);
    const { lastIndex, durableIndex, commitIndex } = status.raft;
    const marks = [observed?.run, status.term, status.logStart, lastIndex, durableIndex, commitIndex];
    const logMark = marks.join(".");
    const locks =
      status.state === "Leader" && store?.hasLocks ? seenLocks(node, store, request.access) : null;
    const head: Omit<ObserveReply, "log"> = {
      ...status,
      ...facts,
      ...(!request.access.rights.hasAll && { chaos: [] }),
      ...(observed && { observed }),
      ...(store && { keysIndex: store.lastChange }),
      ...(locks && { locks }),
      logMark,
    };
    const lines = shortLines(parameter(request, "logMark") === logMark ? [] : request.access.visible(log));
    const around = { before: `${jsonText(head).slice(0, -1)},"log":`, behind: "}" };
    await pacer.turn();
    return freshReply(host, jsonArrayBody(lines, pacer, around));
  };
}

/** The first few locks; null when there are none. Only the leader knows their times. */
function seenLocks(node: NodeApi, store: StoreReader, access: Access): SeenLocks | null {
  const shown: SeenLock[] = [];
  let scanned = 0;
  for (const taken of store.takenKeys?.((key) => !isQueueKey(key) && access.may("read", key)) ?? []) {
    if (++scanned > MOST_LOCKS_SCANNED || shown.length === MOST_LOCKS_SHOWN) return { shown, hasMore: true };
    if (taken === null) continue;
    const { key, session, isDelayed, timer } = taken;
    const leftMs = node.timeLeftMs?.(timer) ?? null;
    shown.push({
      key,
      session: session.id,
      holder: session.name.slice(0, HOLDER_LENGTH),
      isDelayed,
      leftMs: isDelayed || session.ttlMs > 0 ? leftMs && Math.round(leftMs) : "unlimited",
    });
  }
  return shown.length === 0 ? null : { shown, hasMore: false };
}

function* shortLines(log: Iterable<LogLine>): Generator<string | null, void> {
  for (const { term, cmd } of log) {
    yield jsonText({ term, cmd: cmd.length > COMMAND_LENGTH ? `${cmd.slice(0, COMMAND_LENGTH)}…` : cmd });
    // Its entry may have a megabyte, so others get a turn after a few.
    yield* idleSteps(STEPS_PER_LINE);
  }
}

/**
 * Asks another member for a browser that does not reach it, as on EC2 or through a tunnel. Only members' addresses are called,
 * and with the caller's own token.
 */
async function relay({ node, host }: RouteContext, id: string, request: RoutedRequest): Promise<Response> {
  const peer = node.status(0).raft.peers.find((one) => one.id === id);
  if (peer === undefined) throw httpError(404, "unknown-member", `there is no member ${quote(id)}`);
  const query = new URLSearchParams(request.parameters);
  query.delete("node");
  const headers = new Headers();
  for (const name of ["authorization", "x-consul-token"]) {
    const value = request.headers.get(name);
    if (value !== null) headers.set(name, value);
  }
  const init: RequestInit = { headers, redirect: "manual", signal: AbortSignal.timeout(RELAY_TIMEOUT_MS) };
  const ask = async (path: string) => {
    const reply = await (host.askMember?.(peer.address, path, init) ?? fetch(peer.address + path, init));
    return { status: reply.status, text: await reply.text() };
  };
  const reply = await ask(`/v1/observe?${query}`)
    .then((first) => (first.status === 404 ? ask(`/status?log=${LOG_LINES}`) : first))
    .catch(() => null);
  if (reply?.status === 200) return freshReply(host, reply.text);
  const what = reply === null ? "does not answer" : `answers HTTP ${reply.status}`;
  throw httpError(502, "node-unreachable", `node ${id} at ${peer.address} ${what}`);
}
