import type { Command } from "commander";
import { fetchTrusting } from "../../ec2-node/tls/fetch-trusting.ts";
import type { ClientOptions } from "../../shared/client/client.ts";
import { clusterUrls, givenToken } from "./cluster-flags.ts";
import { trustedCa } from "./trusted-ca.ts";

/** The options of a client for the cluster that the flags of a `callingCommand` name. */
export function clientOptions(command: Command): ClientOptions {
  return {
    nodes: clusterUrls(command),
    fetch: (request: Request) => fetchTrusting(trustedCa(), request, { isStreamed: true }),
    token: givenToken(command) ?? undefined,
  };
}
