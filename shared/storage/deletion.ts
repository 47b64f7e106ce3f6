import type { Payload } from "./entry.ts";

/**
 * The deletion of a group is one entry that empties the state. The cluster stays, so indexes and fencing tokens keep
 * rising. A node that applies the entry erases all that came before it, in one transaction (replica/state-machine/eraser.ts).
 */

/** Schema number of the command that deletes a group. It is large, to avoid the numbers that custom state machines choose. */
export const DELETION_SCHEMA = 0x3e55_de1e;

export const DELETION: Pick<Payload, "schema" | "bytes"> = {
  schema: DELETION_SCHEMA,
  bytes: new Uint8Array(0),
};

/** The result of the command that deletes a group, and the text that /status shows for it. */
export const DELETED = { deleted: true } as const;
export const DELETION_TEXT = "DELETE GROUP";
