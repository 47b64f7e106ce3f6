import type { Command } from "commander";
import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";
import type { ClientOptions } from "../../../shared/client/client.ts";
import { clusterUrls, givenToken } from "./cluster-flags.ts";
import { trustedCa } from "./trusted-ca.ts";

/** Builds the client's options from the connection flags that `callingCommand` defines. */
export function clientOptions(command: Command): ClientOptions {
  return {
    nodes: clusterUrls(command),
    fetch: (request: Request) => fetchTrusting(trustedCa(), request, { isStreamed: true }),
    token: givenToken(command) ?? undefined,
  };
}
