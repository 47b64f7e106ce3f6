import { findNode } from "../raft/configuration.ts";
import type { StoreIdentity } from "../storage/log-opening.ts";
import type { NodeOptions } from "./node-options.ts";
import { mintId } from "./ports.ts";
import { ownPayload } from "./wire/wire-entry.ts";

/** What empty storage begins with. The first entry of a group has the same bytes at every member, in every release. */
export function identityOf({ id, host, founding }: NodeOptions): StoreIdentity {
  if (founding === undefined) return { id, mintStoreId: () => mintId(host) };
  const data = ownPayload(0, founding);
  return {
    id,
    mintStoreId: () => findNode(founding, id)!.storeId,
    firstEntry: {
      index: 1,
      term: 1,
      kind: "configuration",
      size: data.bytes.length,
      configuration: founding,
      data,
    },
  };
}
