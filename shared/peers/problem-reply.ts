import { RaftLiteError } from "../errors.ts";
import { problemText } from "../protocol/problem-text.ts";
import type { ExchangeReply } from "./wire/exchange.ts";

/** Converts an error to a problem+json reply, which both a peer and a curl user can read. */
export function problemReply(error: unknown): ExchangeReply {
  const known =
    error instanceof RaftLiteError
      ? error
      : new RaftLiteError("internal", "the request could not be handled");
  return { status: known.status, body: problemText(known), peer: null };
}
