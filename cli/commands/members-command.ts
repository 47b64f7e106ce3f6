import type { Command } from "commander";
import { listItems } from "../../shared/config/lists.ts";
import { isUsageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import type { MemberStatus } from "../../shared/node/api.ts";
import type { JsonRequest } from "../support/http-json.ts";
import { firstReached, requestJson } from "../support/http-json.ts";
import { print } from "../support/output.ts";
import { readToken, TOKEN_FLAG } from "../support/secrets.ts";
import { textTable } from "../support/text-table.ts";
import { callingCommand, DEFAULT_URL, readNodeUrl } from "../support/trusted-ca.ts";
import { failure } from "./command-command.ts";

/** A leader that is to be removed hands over first. */
const REMOVE_TIMEOUT_MS = 30_000;
const LIST_TIMEOUT_MS = 5000;

/** `raft-lite members`: lists the members of a cluster, or removes one. */
export function membersCommand(): Command {
  return callingCommand("members")
    .description("list the members of a cluster, as its leader sees them")
    .argument("[url...]", `nodes to ask, until one answers (default: ${DEFAULT_URL})`)
    .option(...TOKEN_FLAG)
    .option("--json", "print JSON")
    .action(async (words: string[], flags: { tokenFile?: string; json?: boolean }) => {
      const urls = listItems(words);
      const token = readToken(flags.tokenFile);
      const listAt = (text: string) => membersAt(readNodeUrl("members", text), token);
      const asked = urls.length > 0 ? urls : [DEFAULT_URL];
      printMembers(await firstReached(asked, listAt, (error) => !isUsageError(error)), flags.json);
    })
    .addCommand(removeCommand());
}

function removeCommand(): Command {
  return callingCommand("remove")
    .description("remove a member for good; its data directory can never be used again")
    .argument("<id>", "the member")
    .option("--url <url>", "any node of the cluster", DEFAULT_URL)
    .option(...TOKEN_FLAG)
    .option("--json", "print JSON")
    .action(async (id: string, _flags: unknown, command: Command) => {
      // `members` has --token-file and --json too, and takes them wherever they stand.
      const flags = command.optsWithGlobals<{ url: string; tokenFile?: string; json?: boolean }>();
      const url = readNodeUrl("--url", flags.url);
      const path = `/v1/members/${encodeURIComponent(id)}?timeout=${REMOVE_TIMEOUT_MS}`;
      const token = readToken(flags.tokenFile);
      const remove = () => ask(url, path, { method: "DELETE", token, timeoutMs: 2 * REMOVE_TIMEOUT_MS });
      const members = await remove().catch((error: unknown) => {
        // A Worker may have routed the request to the object that is removed. It is safe to repeat a removal.
        if (error instanceof RaftLiteError && error.code === "node-unreachable") return remove();
        throw error;
      });
      if (!flags.json) print([`${id} is removed`]);
      printMembers(members, flags.json);
    });
}

/** The members as the node at `url` reports them. Throws RaftLiteErrors. */
export function membersAt(url: string, token: string | null): Promise<readonly MemberStatus[]> {
  return ask(url, "/v1/members", { token, timeoutMs: 2 * LIST_TIMEOUT_MS });
}

async function ask(url: string, path: string, request: JsonRequest): Promise<readonly MemberStatus[]> {
  const reply = await requestJson(url + path, request);
  if (reply.status === 200 && Array.isArray(reply.body)) return reply.body as readonly MemberStatus[];
  throw failure(url, reply);
}

function printMembers(members: readonly MemberStatus[], asJson = false): void {
  print(asJson ? [JSON.stringify(members)] : textTable([HEAD, ...members.map(rowOf)]));
}

const HEAD = ["id", "role", "state", "address", "lag", "last heard"];

function rowOf({ id, role, state, address, lag, contactMs }: MemberStatus): string[] {
  const heard =
    contactMs === null ? (lag === null ? "?" : "never") : `${(contactMs / 1000).toFixed(1)} s ago`;
  return [id, role, state, address, lag === null ? "?" : String(lag), state === "Leader" ? "" : heard];
}
