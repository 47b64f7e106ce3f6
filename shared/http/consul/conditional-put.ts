import type { TransactionResult, TransactionStep } from "../../store/commands/transaction.ts";
import { encodeTransaction, TRANSACTION_SCHEMA } from "../../store/commands/transaction.ts";
import { checkedStep } from "../access/checks.ts";
import { clientCommand } from "../command/client-command.ts";
import type { HttpContext, RoutedRequest, RouteHandler } from "../context.ts";
import { withBody } from "../context.ts";
import { httpError } from "../http-error.ts";
import { putRequest } from "../kv/kv-parameters.ts";
import { indexHeaders, kvReply } from "../kv/kv-reply.ts";
import { badParameter, parameter } from "../parameters.ts";

/** Short, because the `consul` npm package discards an error's text of 80 characters or more. */
const SESSION_ADVICE = "see /v1/session/create";

/**
 * PUT /v1/kv/KEY with `?acquire`, `?release` or `?cas`, run as a one-step transaction. The response to an acquisition
 * carries the fencing token. Reads never return the token: a former holder could otherwise read its successor's token, and
 * pass fencing checks with it.
 */
export function conditionalPutRoute(context: HttpContext): RouteHandler {
  const prepare = async (request: RoutedRequest) => {
    const { key, cas, ...flags } = putRequest(context.host, request);
    const step = await checkedStep(context, request, key, {
      ...flags,
      ...conditionOf(request),
      index: cas ?? 0,
    });
    return await withBody(context, request, (value) => encodeTransaction([{ ...step, value }]));
  };
  return clientCommand(context, TRANSACTION_SCHEMA, prepare, ({ result }) => {
    const { errors, token } = result as TransactionResult;
    const [error] = errors;
    if (error?.code === "invalid-session")
      throw httpError(500, error.code, `${error.message}; ${SESSION_ADVICE}`, { outcome: "none" });
    if (token === undefined) return kvReply(context, String(error === undefined));
    return kvReply(context, "true", { ...indexHeaders(token), "raft-lock-token": String(token) });
  });
}

function conditionOf(request: RoutedRequest): Pick<TransactionStep, "verb" | "session"> {
  const given = ["cas", "acquire", "release"].filter((name) => parameter(request, name) !== undefined);
  const [name = "cas"] = given;
  if (given.length > 1) throw badParameter(name, `Conflicting flags: ${given.join(" and ")}`);
  if (name === "cas") return { verb: "cas", session: "" };
  const session = parameter(request, name)!.slice(0, 64).toWellFormed().toLowerCase();
  if (session === "") throw httpError(500, "invalid-session", `missing session; ${SESSION_ADVICE}`);
  return { verb: name === "acquire" ? "lock" : "unlock", session };
}
