import { usageError } from "../../shared/config/usage-error.ts";
import type { NodeSettings } from "../node-settings.ts";

/** Tokens guard only the client routes. The peer routes carry commands and the log too, so they need a guard of their own. */

export interface Guarding extends Pick<NodeSettings, "token" | "secret" | "clientPort"> {
  readonly tls: { readonly hasCa: boolean; readonly isOptional: boolean } | undefined;
}

/** What a single node with tokens answers on its peer routes. The joining node logs it. */
export const NEEDS_SECRET =
  "peer routes are disabled, because the node has tokens but no cluster secret: " +
  "restart it with --secret-file or RAFT_SECRET, and give every node the same secret";

/**
 * Returns how a node keeps callers from bypassing its tokens through the peer routes, if those need no credential. With a client
 * port, it serves them as a protected node does. Without one, it closes them.
 */
export function peerRouteGuard({ token, secret, clientPort, tls }: Guarding): "protected" | "closed" | null {
  if (token === null || secret !== null || (tls?.hasCa && !tls.isOptional)) return null;
  return clientPort === null ? "closed" : "protected";
}

/** Throws a usage error for a node that has peers, and would close its peer routes. */
export function checkPeerRoutes(node: Guarding, hasPeers: boolean): void {
  if (!hasPeers || peerRouteGuard(node) !== "closed") return;
  throw usageError(
    "a node with tokens and other members needs a cluster secret, or anyone could read and write through its peer routes. " +
      "Give every node the same secret with --secret-file. Alternatively, use --tls-ca without --tls-optional, " +
      "or use --client-port, which restricts the peer routes to the nodes' machines",
  );
}
