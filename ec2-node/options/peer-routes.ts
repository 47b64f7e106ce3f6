import { usageError } from "../../shared/config/usage-error.ts";
import type { NodeSettings } from "../node-settings.ts";

/** Tokens guard only the client routes. The peer routes carry commands and the log too, so they need a guard of their own. */

interface Guarding extends Pick<NodeSettings, "token" | "secret" | "clientPort"> {
  readonly tls: { readonly hasCa: boolean; readonly isOptional: boolean } | undefined;
}

/** What a single node with tokens answers on its peer routes. The joining node logs it. */
export const NEEDS_SECRET =
  "peer routes are disabled, because the node has tokens but no cluster secret: " +
  "restart it with --secret-file or RAFT_SECRET, and give every node the same secret";

/** Whether the node has tokens that a caller could bypass through the peer routes. */
export function hasOpenPeerRoutes({ token, secret, clientPort, tls }: Guarding): boolean {
  return token !== null && secret === null && clientPort === null && !(tls?.hasCa && !tls.isOptional);
}

/** Throws a usage error for such a node if it has peers. A single node closes its peer routes instead. */
export function checkPeerRoutes(node: Guarding, hasPeers: boolean): void {
  if (!hasPeers || !hasOpenPeerRoutes(node)) return;
  throw usageError(
    "a node with tokens and other members needs a cluster secret, or anyone could read and write through its peer routes. " +
      "Give every node the same secret with --secret-file. Alternatively, use --tls-ca without --tls-optional, " +
      "or use --client-port and restrict --port to the nodes with a firewall",
  );
}
