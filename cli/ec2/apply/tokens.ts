import { randomBytes } from "node:crypto";
import type { Account } from "../aws/account.ts";
import { findTokens } from "../aws/discover.ts";
import type { FoundResources } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";
import { fetchOn } from "./certificate.ts";
import { changedMeanwhile, createEncrypted } from "./identity.ts";
import type { ApplyContext } from "./work.ts";

const TOKEN_BYTES = 32;
/** A node applies a changed token file within two seconds. */
const APPLIED_WITHIN_MS = 2_500;

/** Creates the list with the `admin` token. Nodes are running at this point only if the list was deleted by hand. */
export async function createTokens({ account, found }: ApplyContext): Promise<string> {
  const made = `admin ${randomBytes(TOKEN_BYTES).toString("hex")} all`;
  const list = (await createEncrypted(account, account.names.tokens, made))
    ? made
    : await findTokens(account);
  if (list === undefined) throw changedMeanwhile(account);
  found.tokens = list;
  const missed = await distributeTokens(account, found);
  return missed.length === 0 ? "" : `not fetched by ${missed.join(", ")}: reboot them one at a time`;
}

/**
 * Makes the running nodes apply the stored token list, and resolves with those that did not. A stopped instance fetches the
 * list when it starts.
 */
export async function distributeTokens(account: Account, found: FoundResources): Promise<NodeName[]> {
  const running = (found.record?.nodes ?? []).flatMap(({ id }) => {
    const instance = instanceOf(found, id);
    return instance?.state === "running" ? [{ id, instanceId: instance.id }] : [];
  });
  const fetched = await Promise.all(running.map(({ instanceId }) => fetchOn(account, instanceId, "tokens")));
  if (fetched.includes(true)) await account.pace.sleep(APPLIED_WITHIN_MS);
  return running.filter((_, at) => !fetched[at]).map(({ id }) => id);
}
