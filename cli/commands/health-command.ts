import type { Command } from "commander";
import { DEFAULT_HOST, DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { readHost } from "../../ec2-node/options/checks.ts";
import { localAddress } from "../../ec2-node/options/self.ts";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { fieldsOf } from "../../shared/util/json.ts";
import { variableText } from "../support/arguments/variables.ts";
import { callingCommand, givenToken, givenUrls } from "../support/cluster/cluster-flags.ts";
import type { JsonRequest } from "../support/cluster/http-json.ts";
import { HEALTH_TIMEOUT_MS, requestJson } from "../support/cluster/http-json.ts";
import { failure } from "../support/cluster/reply-text.ts";
import { readNodeUrl } from "../support/cluster/trusted-ca.ts";
import { print } from "../support/terminal/output.ts";

interface Target extends Pick<JsonRequest, "token" | "acceptsAnyCertificate"> {
  readonly url: string;
}

/** `raft-lite health`: asks one node for its /health, once. */
export function healthCommand(): Command {
  const command = callingCommand("health", `${LOCAL_HOST}:${DEFAULT_PORT}`);
  command.options.find(({ long }) => long === "--url")!.description =
    "node to check (default: the node at RAFT_HOST and RAFT_PORT, or 127.0.0.1:8000)";
  return command
    .summary("check the health of one node")
    .description("check one node; exits with 0 if it is healthy and 1 otherwise")
    .argument("[url]", "same as --url")
    .action(async (typed: string | undefined) => {
      const { url, ...request } = targetOf(command, typed === undefined ? [] : [typed]);
      const reply = await requestJson(`${url}/health`, { ...request, timeoutMs: HEALTH_TIMEOUT_MS });
      if (reply.status !== 200) throw failure(url, reply);
      const { node = url, warning } = fieldsOf(reply.body);
      print([`${node} is healthy${warning === undefined ? "" : `, with a warning: ${warning}`}`]);
    });
}

function targetOf(command: Command, words: readonly string[]): Target {
  const isTyped = words.length > 0 || command.getOptionValueSource("url") === "cli";
  // In a node's container (RAFT_ID is set), check that node by default. Ignore RAFT_ADDRESS there, because it may list the
  // whole cluster, and `health` takes only one address.
  const urls = isTyped || variableText("RAFT_ID") === undefined ? givenUrls(command, words) : [];
  if (urls.length > 1)
    throw usageError("health checks only one node; pass a single address to --url, or use status");
  if (urls[0] !== undefined) return { url: urls[0], token: givenToken(command) };
  const address = localAddress(
    readHost(variableText("RAFT_HOST") ?? DEFAULT_HOST, "RAFT_HOST"),
    wholeNumber("RAFT_PORT", variableText("RAFT_PORT") ?? String(DEFAULT_PORT), 1, 65535),
  );
  if (variableText("RAFT_TLS_CERT") === undefined) return { url: readNodeUrl("RAFT_HOST", address) };
  // Skip certificate verification, because a node's certificate rarely names the loopback address. The request stays on this
  // machine, and carries no token.
  return { url: `https://${address}`, acceptsAnyCertificate: true };
}
