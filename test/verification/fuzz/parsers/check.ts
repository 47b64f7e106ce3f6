import { ok } from "node:assert/strict";
import { RaftLiteError } from "../../../../shared/errors.ts";
import type { Random } from "../../../../sim/random.ts";

/** Generates one input, and throws if the parser mishandles it. Returns whether the parser accepted the input. */
export type Check = (random: Random) => boolean | Promise<boolean>;

/** Returns the error's code if it is one of the documented `codes`. Rethrows any other error. */
export function codeAmong(codes: readonly string[], error: unknown): string {
  if (!(error instanceof RaftLiteError) || !codes.includes(error.code)) throw error;
  ok(error.message.length < 1000, "the message of a refusal is short");
  return error.code;
}

/** Returns the result of `parse`, or null if it throws an error with one of `codes`. */
export function unlessRefused<Value>(codes: readonly string[], parse: () => Value): Value | null {
  try {
    return parse();
  } catch (error) {
    codeAmong(codes, error);
    return null;
  }
}

export function several<Item>(random: Random, make: (at: number) => Item): Item[] {
  return Array.from({ length: random.int(1, 4) }, (_, at) => make(at));
}
