import { findNode } from "../raft/configuration.ts";
import { ownPayload } from "../replica/codec/wire-entry.ts";
import { mintId } from "../replica/ports.ts";
import type { StoreIdentity } from "../storage/log-opening.ts";
import type { NodeOptions } from "./node-options.ts";

/**
 * Returns the identity that initializes empty storage. A group's first entry has the same bytes at every member, in every
 * release.
 */
export function identityOf({ id, host, start }: NodeOptions): StoreIdentity {
  if (start?.type !== "group") return { id, mintStoreId: () => mintId(host) };
  const { configuration, index = 1 } = start;
  const data = ownPayload(0, configuration);
  return {
    id,
    mintStoreId: () => findNode(configuration, id)!.storeId,
    firstEntry: { index, term: 1, kind: "configuration", size: data.bytes.length, configuration, data },
  };
}

/** Whether the node may have taken over an earlier member's id. */
export function mayReuseId({ id, start }: NodeOptions): boolean {
  return start?.type === "auto-join" || (start?.type !== "group" && start?.joins?.replaces === id);
}
