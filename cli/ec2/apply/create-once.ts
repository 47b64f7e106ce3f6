import { RaftLiteError } from "../../../shared/errors.ts";
import { awsCode } from "../explain.ts";
import { poll } from "../pace.ts";
import type { ApplyContext } from "./work.ts";

/** How long a new resource may stay invisible. */
export const SEEN_WITHIN_MS = 60_000;
/** How many tokens are tried, because earlier ones may belong to resources that were deleted since. */
const TOKENS = 4;

export interface Creation<T> {
  /** The resource in words, for an error's message. */
  readonly what: string;
  /** Parts of the token. */
  readonly words: readonly string[];
  /** Resolves with the id of the resource, whether this call made it or an earlier one with this token. */
  readonly create: (token: string) => Promise<string | undefined>;
  /** Resolves with undefined while the resource is not there. */
  readonly find: (id: string) => Promise<T | undefined>;
}

/**
 * Makes a resource with a token that is the same in every run, so that a run which died after its request does not make
 * it twice. AWS answers a known token with the first resource made for it, even when that one was deleted since. So a
 * resource that does not appear in time is made with the next token.
 */
export async function createOnce<T>(work: ApplyContext, creation: Creation<T>): Promise<T> {
  const { account } = work;
  const uid = work.found.record?.uid ?? "";
  for (let attempt = 0; attempt < TOKENS; attempt++) {
    let id: string | undefined;
    try {
      id = await creation.create(account.token(uid, ...creation.words, attempt));
    } catch (error) {
      // An earlier run used this token with other parameters.
      if (awsCode(error) === "IdempotentParameterMismatch") continue;
      throw error;
    }
    const seen = await poll(account.pace, () => creation.find(id ?? ""), { withinMs: SEEN_WITHIN_MS });
    if (seen !== undefined) return seen;
  }
  throw new RaftLiteError(
    "not-seen",
    `${creation.what} was made and cannot be found: run the same line again`,
  );
}
