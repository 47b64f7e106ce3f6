import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { commandCall } from "../../../shared/client/calls/commands.ts";
import type { Outcome } from "../../../shared/client/errors.ts";
import { ClientError } from "../../../shared/client/errors.ts";
import type { CallResponse } from "../../../shared/client/transport/call.ts";
import type { Reply, Send } from "../../../shared/client/transport/exchange.ts";
import { wasNeverSent } from "../../../shared/client/transport/never-sent.ts";
import { perform } from "../../../shared/client/transport/perform.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { asRefusalByOneNode } from "../../../shared/protocol/released-texts.ts";
import { fieldsOf, parseJson } from "../../../shared/util/json.ts";
import { print } from "../terminal/output.ts";
import type { JsonReply } from "./http-json.ts";
import { unreachable } from "./http-json.ts";
import { failure, PERHAPS_DONE, resultText } from "./reply-text.ts";
import { trustedCa } from "./trusted-ca.ts";

const TIMEOUT_MS = 10_000;

/**
 * Replacement messages, by error code. The node's own message says that the command was not executed, but that is true only
 * of one attempt. These texts are printed instead if another attempt may have taken effect.
 */
const REFUSAL_TEXTS: ReadonlyMap<unknown, string> = new Map([
  [
    "older-members",
    "the command is new, and some members may run a program version that does not support it",
  ],
  ["call-expired", "the call arrived after its deadline, according to the log's clock"],
  ["call-too-early", "the call's deadline is too far ahead of the log's clock"],
  ["call-id-reused", "this idempotency key was already used for a different write"],
]);

/**
 * Sends one command with the client's retries, so that it takes effect once, and prints the result. Throws an error of one
 * line if there is no result.
 */
export async function sendCommand(
  urls: readonly string[],
  cmd: string,
  { token, json }: { token: string | null; json: boolean },
): Promise<void> {
  const noneReached = new AbortController();
  const fetch = abortingIfNoneReached(urls, noneReached);
  const caller = createCaller({ nodes: urls, token: token ?? undefined, fetch, timeoutMs: TIMEOUT_MS });
  const refusals: JsonReply[] = [];
  const read = ({ status, body: bytes }: Reply): CallResponse<unknown> | null => {
    const body = parseJson(bytes);
    if (status === 200 && body !== undefined) return { value: body };
    refusals.push({ status, body });
    return null;
  };
  try {
    // Treat even GET as a write, so that it gets an idempotency key and is safe to retry. A custom state machine
    // may define a GET that changes its state.
    const call = { ...commandCall(cmd), safety: "write", read } as const;
    const body = await perform(caller, call, noneReached.signal);
    if (json) print([JSON.stringify(body)]);
    else process.stdout.write(`${resultText(body)}\n`);
  } catch (error) {
    noneReached.signal.throwIfAborted();
    if (!(error instanceof ClientError)) throw error;
    // Find the response to show to the user: preferably the one with the final error's code. `refusals` may also hold a
    // rejection of the idempotency key, which is not the cause, because the command was then resent without a key.
    const answered = error.attempts.findLast(({ status }) => status !== null);
    const reply =
      refusals.findLast(({ body }) => fieldsOf(body).code === error.code) ??
      refusals.findLast(({ status }) => status === answered?.status);
    if (answered === undefined || reply === undefined) throw silenceError(error);
    // If every attempt of a GET was rejected, omit the warning that the command may have been executed. A proxy's retry may
    // have executed it, but a read changes nothing.
    const isRefusedRead = cmd.startsWith("GET ") && error.attempts.every(({ outcome }) => outcome === "none");
    const shown = isRefusedRead ? reply : withOutcome(reply, error.outcome);
    if (json) print([JSON.stringify(shown.body ?? null)]);
    throw failure(answered.node, shown);
  }
}

/**
 * Returns a fetch that aborts `noneReached` once every address has failed, so that a wrong address or certificate is
 * reported without retrying until the timeout. If a request may have reached a node, the retries continue, to learn its
 * outcome.
 */
function abortingIfNoneReached(urls: readonly string[], noneReached: AbortController): Send {
  const untried = new Set(urls.map((url) => new URL(url).origin));
  let mayHaveArrived = 0;
  return async (request) => {
    mayHaveArrived++;
    try {
      return await fetchTrusting(trustedCa(), request, { isStreamed: true });
    } catch (error) {
      const { code, message, details } = unreachable(request.url, fieldsOf(error).cause ?? error, TIMEOUT_MS);
      if (wasNeverSent(error) || details.outcome === "none") mayHaveArrived--;
      untried.delete(new URL(request.url).origin);
      const advice = details.refused === true ? "; pass another node's address with --url" : "";
      if (untried.size === 0 && mayHaveArrived === 0)
        noneReached.abort(new RaftLiteError(code, message + advice));
      throw error;
    }
  };
}

function silenceError(error: ClientError): RaftLiteError {
  const last = error.attempts.at(-1);
  if (last === undefined) return error;
  const outcome = error.outcome === "none" ? "" : PERHAPS_DONE;
  return new RaftLiteError("unreachable", `cannot reach ${new URL(last.node).host}: ${last.said}${outcome}`);
}

/**
 * Marks a response's outcome as unknown if any attempt of the command may have taken effect. The node's own response covers
 * only one attempt.
 */
function withOutcome(reply: JsonReply, outcome: Outcome): JsonReply {
  const problem = fieldsOf(reply.body);
  if (outcome !== "unknown" || problem.outcome === "unknown") return reply;
  const said = problem.detail ?? problem.error ?? `HTTP ${reply.status}, which is not a Raft Lite response`;
  const detail = REFUSAL_TEXTS.get(problem.code) ?? asRefusalByOneNode(String(said));
  return { ...reply, body: { ...problem, detail, outcome } };
}
