import type { Expectation } from "../expect/expectation.ts";
import type { Reply } from "../request.ts";
import { problemOf } from "./form.ts";

/** A request with a shorter timeout may legitimately time out before a majority responds. */
const SHORT_TIMEOUT_MS = 1000;

/** Returns whether the reply is a legitimate timeout of a request with a short time limit. */
export function isTimeout(expectation: Expectation, reply: Reply, isHead: boolean): boolean {
  const isHurried = "timeoutMs" in expectation && expectation.timeoutMs < SHORT_TIMEOUT_MS;
  if (reply.status !== 503 || !isHurried) return false;
  return isHead || ["timeout", "no-leader"].includes(problemOf(reply).code);
}
