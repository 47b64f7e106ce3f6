import type { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import { hasCode } from "../../shared/errors.ts";
import type { MemberStatus } from "../../shared/replica/messages.ts";
import { callingCommand, clusterUrls, givenToken } from "../support/cluster/cluster-flags.ts";
import { chooseNode, chosenFirst, firstReached, requestJson } from "../support/cluster/http-json.ts";
import { membersAt, requestMembers } from "../support/cluster/member-requests.ts";
import { failure } from "../support/cluster/reply-text.ts";
import { print } from "../support/terminal/output.ts";
import { commandLine } from "../support/terminal/shell-text.ts";
import { textTable } from "../support/terminal/text-table.ts";

/** The timeout allows for a leadership transfer, which precedes the removal of a leader. */
const REMOVE_TIMEOUT_MS = 30_000;
const TRANSFER_TIMEOUT_MS = 15_000;

/** `raft-lite members`: lists the members of a cluster, removes one, or transfers leadership. */
export function membersCommand(): Command {
  return callingCommand("members")
    .alias("member")
    .summary("list or remove the cluster's members, or transfer leadership")
    .description("list the cluster's members, as reported by the leader")
    .argument("[url...]", "nodes to try until one responds; same as --url")
    .option("--json", "print JSON")
    .action(async (words: string[], flags: { json?: boolean }, command: Command) => {
      const [verb = ""] = words;
      if (["add", "join", "promote"].includes(verb)) {
        const line = commandLine(["node", "--id", "ID", "--join", "URL"]);
        throw usageError(
          `a new node adds itself to the cluster and becomes a voter once it has caught up. Start it with: ${line}`,
        );
      }
      const urls = ["list", "ls"].includes(verb) ? words.slice(1) : words;
      const token = givenToken(command);
      const listAt = (url: string) => membersAt(url, token);
      printMembers(
        await firstReached(await chosenFirst(clusterUrls(command, urls)), listAt, () => true),
        flags.json,
      );
    })
    .addCommand(removeCommand())
    .addCommand(transferCommand());
}

function removeCommand(): Command {
  return callingCommand("remove")
    .aliases(["rm", "delete", "del"])
    .description("remove a member permanently; its data directory can never be used again")
    .argument("<id>", "member ID")
    .option("--json", "print JSON")
    .action(async (id: string, _flags: unknown, command: Command) => {
      // Read the parent command's flags too. `members` also defines `--json`, so commander stores the flag there even if it
      // follows `remove`.
      const flags = command.optsWithGlobals<{ json?: boolean }>();
      const token = givenToken(command);
      const url = await chooseNode(clusterUrls(command));
      const path = `/v1/members/${encodeURIComponent(id)}?timeout=${REMOVE_TIMEOUT_MS}`;
      const remove = () =>
        requestMembers(url, path, { method: "DELETE", token, timeoutMs: 2 * REMOVE_TIMEOUT_MS });
      const members = await remove().catch((error: unknown) => {
        // Retry once: a Cloudflare Worker may have routed the request to the very Durable Object that was removed, which
        // then did not respond. The retry is safe, because a removal is idempotent.
        if (hasCode(error, "node-unreachable")) return remove();
        throw error;
      });
      if (!flags.json) print([`Removed member ${id}`]);
      printMembers(members, flags.json);
    });
}

function transferCommand(): Command {
  return callingCommand("transfer")
    .description("move leadership to another voter, and wait until it leads")
    .argument("[id]", "member ID; default: the most up-to-date voter of normal priority")
    .option("--json", "print JSON")
    .action(async (id: string | undefined, _flags: unknown, command: Command) => {
      if (id === "") throw usageError("the member ID is empty; omit it to let the leader choose");
      const { json } = command.optsWithGlobals<{ json?: boolean }>();
      const token = givenToken(command);
      const url = await chooseNode(clusterUrls(command));
      const query = `id=${encodeURIComponent(id ?? "")}&timeout=${TRANSFER_TIMEOUT_MS}`;
      const request = { method: "POST", token, timeoutMs: 2 * TRANSFER_TIMEOUT_MS } as const;
      const reply = await requestJson(`${url}/v1/operator/raft/transfer-leader?${query}`, request);
      if (reply.status !== 200) throw failure(url, reply);
      const members = await membersAt(url, token);
      if (!json) print([`Member ${members.find(({ state }) => state === "Leader")?.id} is the leader`]);
      printMembers(members, json);
    });
}

function printMembers(members: readonly MemberStatus[], asJson = false): void {
  print(asJson ? [JSON.stringify(members)] : textTable([HEAD, ...members.map(rowOf)]));
}

const HEAD = ["id", "role", "state", "address", "lag", "last heard", "version"];

function rowOf({ id, role, state, address, lag, contactMs, version }: MemberStatus): string[] {
  const heard = contactMs === null ? "not in this term" : `${(contactMs / 1000).toFixed(1)} s ago`;
  return [id, role, state, address, String(lag ?? "?"), state === "Leader" ? "-" : heard, version ?? "?"];
}
