import { RaftLiteError } from "../../errors.ts";
import { TIME_HEADER } from "../../protocol/idempotency-key.ts";
import { creationCall } from "../../protocol/lock-requests.ts";
import { hasRetryRule } from "../../protocol/retry.ts";
import { CLUSTER_VERSION_WITH_GROUPS } from "../../raft/cluster-version.ts";
import { NO_FINGERPRINT } from "../../replica/dedup/fingerprint.ts";
import type { RequestOptions } from "../../replica/requests.ts";
import { SESSION_SCHEMA } from "../../storage/entry.ts";
import type { SessionCommand } from "../../store/commands/session-command.ts";
import { encodeSessionCommand, isSessionId } from "../../store/commands/session-command.ts";
import { encodeTransaction, TRANSACTION_SCHEMA } from "../../store/commands/transaction.ts";
import { fieldsOf, isCount } from "../../util/json.ts";
import { checkedSteps } from "../access/checks.ts";
import { answerCommitted, submit } from "../command/client-command.ts";
import type { HttpContext, RoutedRequest, StoreReader } from "../context.ts";
import { withHeaders } from "../host.ts";
import { headersOf, jsonReply } from "../reply.ts";
import { answerWrite } from "./transaction-route.ts";
import { parseOperations } from "./transaction-steps.ts";

/** A parsed request for a session. */
interface SessionCreation {
  readonly request: RoutedRequest;
  readonly options: RequestOptions;
  readonly terms: Omit<Extract<SessionCommand, { type: "create" }>["session"], "id">;
}

/** Keeps an idempotency key within the length that `?timeout` accepts. */
const MAX_UNTIL = 1e15 - 1;
/** The most pages of keys that the check of a queue reads. It does not yield to the event loop. */
const MAX_PAGES = 32;

/** Creates a session with a new id. `more`: further fields of the response. */
export async function createSession(
  context: HttpContext,
  { request, options, terms }: SessionCreation,
  more: object = {},
): Promise<Response> {
  // The idempotency key, if present, determines the session id, so that a retry on any member returns the same session.
  const seed = options.call?.id ?? crypto.randomUUID();
  const id = isSessionId(seed) ? seed : await sessionIdOfKey(seed);
  const command = encodeSessionCommand({ type: "create", session: { id, ...terms } });
  const created = await submit(context, request, SESSION_SCHEMA, command, options);
  return await answerCommitted(context, created, () => jsonReply(context.host, { ID: id, ...more }));
}

/** Hashes a client's idempotency key, so that a restricted token cannot choose the id of another token's former session. */
async function sessionIdOfKey(key: string): Promise<string> {
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(key)), 0, 16);
  const hex = hash.toHex();
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/**
 * Serves a request for a session that has the field `Acquire` (protocol/lock-requests.ts). The leader proposes the session and
 * the transaction in one turn, so that they share a commit, and responds as /v1/txn does. In all other cases the response is
 * that of an ordinary creation, and names the session.
 */
export async function createAndAcquire(
  context: HttpContext,
  creation: SessionCreation,
  acquire: unknown,
): Promise<Response> {
  const { node, store, host } = context;
  const { request, options, terms } = creation;
  const more = { FirstIndex: node.firstIndex };
  const { Session, Until, FirstIndex, Queue, Txn } = fieldsOf(acquire);
  const isValid =
    typeof Session === "string" &&
    isSessionId(Session) &&
    isCount(Until) &&
    Until > 0 &&
    Until <= MAX_UNTIL &&
    typeof Queue === "string" &&
    Array.isArray(Txn);
  if (!isValid || FirstIndex !== more.FirstIndex || !mayNameSession(context, creation))
    return await createSession(context, creation, more);

  const steps = await checkedSteps(context, request, parseOperations(Txn));
  // Only the leader's state is recent enough to show every waiter that came before this request.
  const hasNoWaiters = node.isCaughtUpLeader && isSurelyEmpty(store, Queue);
  const create = encodeSessionCommand({ type: "create", session: { id: Session, ...terms } });
  const lock = hasNoWaiters ? encodeTransaction(steps) : null;
  // A client cancels this request by destroying the session under the same idempotency key, which must count as a retry.
  const call = { ...creationCall({ Session, Until }), fingerprint: NO_FINGERPRINT };
  const [created, acquired] = await Promise.allSettled([
    submit(context, request, SESSION_SCHEMA, create, { ...options, call }),
    lock && submit(context, request, TRANSACTION_SCHEMA, lock, { ...options, forward: false }),
  ]);
  if (created.status === "rejected") {
    if (!isCallRefused(created.reason)) throw created.reason;
    const reported = headersOf(created.reason)[TIME_HEADER];
    return withHeaders(
      host,
      await createSession(context, creation, more),
      reported === undefined ? {} : { [TIME_HEADER]: reported },
    );
  }
  // If the transaction has failed, the client can use the session, unless it may hold the lock without knowing.
  if (acquired.status === "rejected" && (acquired.reason as RaftLiteError).details.outcome === "unknown")
    throw acquired.reason;
  const outcome = acquired.status === "fulfilled" ? acquired.value : null;
  return await answerCommitted(context, created.value, () =>
    outcome === null ? jsonReply(host, { ID: Session, ...more }) : answerWrite(context, outcome),
  );
}

/**
 * A restricted token could claim the id of another token's former session. A group's Worker gives each write an idempotency
 * key, which can cover only one command. A cluster has no idempotency keys until its leader has raised the cluster version.
 */
function mayNameSession({ node }: HttpContext, { request, options }: SessionCreation): boolean {
  const hasCalls = node.level >= CLUSTER_VERSION_WITH_GROUPS;
  return hasCalls && request.access.permissions.hasAll && options.call === undefined;
}

/** Returns false if there are too many deleted keys under `prefix` to tell at once. */
function isSurelyEmpty(store: StoreReader, prefix: string): boolean {
  const list = store.openList(prefix);
  try {
    let pages = 0;
    for (const name of list.names("", null)) if (name !== null || ++pages > MAX_PAGES) return false;
    return true;
  } finally {
    list.close();
  }
}

/** Whether the idempotency key is misdated, as when the client's clock is wrong, or the node has no room for it. */
function isCallRefused(error: unknown): error is RaftLiteError {
  return (
    error instanceof RaftLiteError &&
    (hasRetryRule(error.code, "with-new-key") || error.code === "overloaded")
  );
}
