import type { Command } from "commander";
import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";
import type { ClientOptions } from "../../../shared/client/client.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { clusterUrls, givenToken } from "./cluster-flags.ts";
import { handshakeProblem } from "./http-json.ts";
import { trustedCa } from "./trusted-ca.ts";

/** Builds the client's options from the connection flags that `callingCommand` defines. */
export function clientOptions(command: Command): ClientOptions {
  return {
    nodes: clusterUrls(command),
    fetch: fetchFromNode,
    token: givenToken(command) ?? undefined,
  };
}

async function fetchFromNode(request: Request): Promise<Response> {
  try {
    return await fetchTrusting(trustedCa(), request, { isStreamed: true });
  } catch (error) {
    const problem = handshakeProblem(fieldsOf(error).cause);
    if (problem === null) throw error;
    // Report it as a failure to connect, so that the client knows that the request was never sent.
    throw new TypeError("fetch failed", { cause: Object.assign(new Error(problem), { syscall: "connect" }) });
  }
}
