import { RECEIPT_KEYS } from "../../own-keys.ts";
import type { Session } from "../../store/locks/lock-sessions.ts";
import { isSessionId } from "../../store/locks/session-command.ts";
import type { TransactionStep } from "../../store/locks/transaction.ts";
import { isOfPrefix, isRead } from "../../store/locks/transaction.ts";
import type { HttpContext, RoutedRequest } from "../context.ts";
import { requestOptions } from "../parameters.ts";

/** The rights that depend on sessions. A session's id is no secret: every reader of a locked key sees it. */

/** Throws `forbidden` if the session is another token's. Gives undefined if there is none, and then there never will be. */
export async function ownSession(
  { node, store }: HttpContext,
  request: RoutedRequest,
  id: string,
): Promise<Session | undefined> {
  // This node may not have applied the entry that made it.
  if (!request.access.rights.hasAll && !store.sessions?.has(id)) await node.read(requestOptions(request));
  const session = store.sessions?.get(id);
  if (session !== undefined && !request.access.owns(session))
    request.access.refuse("use the session of another token");
  return session;
}

/** Throws `forbidden` unless the caller may take all these steps. */
export async function checkRights(
  context: HttpContext,
  request: RoutedRequest,
  steps: readonly Pick<TransactionStep, "verb" | "key" | "session">[],
): Promise<void> {
  const { access } = request;
  if (access.rights.hasAll) return;
  const sessions = new Set(
    steps.filter(({ verb }) => verb === "lock" || verb === "unlock").map(({ session }) => session),
  );
  for (const step of steps) {
    const verb = isRead(step) ? "read" : "write";
    if (access.may(verb, step.key)) continue;
    // The client's `update` locks and reads receipts, which go with their session.
    const id = receiptSession(step.key);
    const isUsual = isRead(step) ? !isOfPrefix(step) : step.verb === "lock" && step.session === id;
    if (id === null || !isUsual || (await ownSession(context, request, id))?.behavior === "release")
      access.check(verb, step.key);
  }
  for (const id of sessions) await ownSession(context, request, id);
}

function receiptSession(key: string): string | null {
  const id = key.slice(RECEIPT_KEYS.length).replace(/\/\d+$/, "");
  return key.startsWith(RECEIPT_KEYS) && isSessionId(id) ? id : null;
}
