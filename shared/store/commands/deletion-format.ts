import { RaftLiteError } from "../../errors.ts";
import { LEVEL_WITH_GROUPS } from "../../raft/level.ts";
import { DELETED, DELETION_TEXT } from "../../storage/deletion.ts";
import type { CommandFormat } from "./command-format.ts";
import { ALL_KEYS } from "./command-format.ts";

/** DELETION_SCHEMA: decides whether a group may be deleted. The node then calls `KeyValueStore.erase`. */
export const deletionFormat: CommandFormat = {
  levelOf: () => LEVEL_WITH_GROUPS,
  prepare: null,
  apply({ locks }) {
    // A second holder could otherwise begin beside the first.
    for (const taken of locks.takenKeys()) {
      if (taken === null) continue;
      const message = "a key is locked or in its lock-delay: release it, or wait until its session has ended";
      throw new RaftLiteError("locks-held", message, { status: 409 });
    }
    return DELETED;
  },
  describe: () => DELETION_TEXT,
  onlyDeletes: () => true,
  touchedKeys: () => ALL_KEYS,
};
