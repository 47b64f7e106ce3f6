import { RaftLiteError } from "../../../shared/errors.ts";
import { credentialWarnings } from "../../../shared/http/access/credential-warnings.ts";
import { checkSuccessor } from "../../../shared/http/access/credentials.ts";
import { readCredentialFile } from "../../support/arguments/secrets.ts";
import { createEncrypted } from "../apply/identity.ts";
import { distributeTokens } from "../apply/tokens.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { DeployedCluster } from "../plan/model.ts";
import { adminToken } from "../plan/tokens.ts";
import { howToTurnOnAuth } from "../preflight/wanted.ts";

export interface TokenOptions extends CommonOptions {
  /** The file with the new token list. */
  readonly set?: string | undefined;
}

/** The largest value of a standard SSM parameter. */
const MAX_LIST_BYTES = 4096;

/** `raft-lite ec2 token`: prints the first token with the `all` permission, or replaces the token list. */
export async function token(options: TokenOptions, tools: Tools): Promise<number> {
  const list = options.set === undefined ? null : readList(options.set, tools);
  return DeployContext.run({ ...options, quiet: list === null }, tools, async (context) => {
    const cluster = await context.existing();
    if (!cluster.record.hasTokens) {
      const how = howToTurnOnAuth(context.account.commandLine);
      throw new RaftLiteError("no-tokens", `the cluster ${options.name} has no tokens: ${how}`);
    }
    if (list !== null) return replaceList(context, cluster, list);
    if (context.token === null) {
      throw new RaftLiteError(
        "no-tokens",
        `the SSM parameter ${context.account.names.tokens} is missing or has no token with the "all" permission: run \`${context.commandLine("token --set FILE")}\``,
      );
    }
    if (options.json) context.document({ token: context.token });
    else tools.stdout.write(`${context.token}\n`);
    return 0;
  });
}

/** Reads a token list, and throws unless the nodes, the `ec2` commands and SSM can all use it. */
function readList(file: string, { stderr }: Tools): string {
  const list = readCredentialFile("--set", file);
  const what = `token list ${file}`;
  const refuse = (problem: string) => new RaftLiteError("bad-credential", `the ${what} ${problem}`);
  if (adminToken(what, list) === null)
    throw refuse('needs a token with the "all" permission, which the ec2 commands use');
  const bytes = Buffer.byteLength(list);
  if (bytes > MAX_LIST_BYTES)
    throw refuse(`is ${bytes} bytes, but an SSM parameter is limited to ${MAX_LIST_BYTES}`);
  if (/\{\{.*\}\}/s.test(list)) throw refuse("contains {{ and }}, which SSM does not allow in a parameter");
  for (const warning of credentialWarnings(what, list)) stderr.write(`warning: ${warning}\n`);
  return list;
}

async function replaceList(context: DeployContext, cluster: DeployedCluster, list: string): Promise<number> {
  const { account, progress } = context;
  // A running node would ignore a list that fails this check.
  checkSuccessor(cluster.tokens ?? "", list);
  const Name = account.names.tokens;
  await progress.task(`~ tokens (SSM parameter ${Name}, encrypted)`, async () => {
    if (await createEncrypted(account, Name, list)) return;
    await account.ssm.putParameter({ Name, Value: list, Type: "SecureString", Overwrite: true });
  });
  const missed = await progress.task("~ tokens on the nodes", () => distributeTokens(account, cluster));
  if (missed.length > 0) {
    throw new RaftLiteError(
      "tokens-not-fetched",
      `the new list is stored, but ${missed.join(", ")} did not fetch it and may still accept the old tokens: run the command again`,
    );
  }
  context.say("The running nodes use the new tokens.");
  context.document({ parameter: Name });
  return 0;
}
