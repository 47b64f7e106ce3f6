import { RaftLiteError } from "../../../shared/errors.ts";
import { awsCode } from "../aws/explain.ts";
import { poll } from "../aws/pace.ts";
import type { ApplyContext } from "./work.ts";

/** How long AWS may take to list a newly created resource. */
export const SEEN_WITHIN_MS = 60_000;
/**
 * How many idempotency tokens are tried. Several may be needed, because AWS creates nothing for a token that was already
 * used, even if that resource has since been deleted.
 */
const TOKENS = 4;

export interface Creation<T> {
  /** A description of the resource, for error messages. */
  readonly what: string;
  /** The strings from which the idempotency token is derived. */
  readonly words: readonly string[];
  /** Creates the resource, and resolves with its id. For a token that was used before, that is the earlier resource's id. */
  readonly create: (token: string) => Promise<string | undefined>;
  /** Resolves with undefined while the resource is not there. */
  readonly find: (id: string) => Promise<T | undefined>;
}

/**
 * Creates a resource with an idempotency token that is the same in every run, so that a rerun after a crash creates no
 * duplicate. For a known token AWS returns the original resource, even if it has been deleted. So if the resource does not
 * appear in time, the next token is tried.
 */
export async function createOnce<T>(work: ApplyContext, creation: Creation<T>): Promise<T> {
  const { account } = work;
  const uid = work.found.record?.uid ?? "";
  for (let attempt = 0; attempt < TOKENS; attempt++) {
    let id: string | undefined;
    try {
      id = await creation.create(account.token(uid, ...creation.words, attempt));
    } catch (error) {
      // An earlier run used this idempotency token with other parameters, so try the next token.
      if (awsCode(error) === "IdempotentParameterMismatch") continue;
      throw error;
    }
    const seen = await poll(account.pace, () => creation.find(id ?? ""), { withinMs: SEEN_WITHIN_MS });
    if (seen !== undefined) return seen;
  }
  throw new RaftLiteError(
    "not-seen",
    `${creation.what} was created but cannot be found: run the command again`,
  );
}
