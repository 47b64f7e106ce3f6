/** A key, or all keys under a prefix. */
export interface TouchedKey {
  readonly key: string;
  readonly isPrefix: boolean;
}

export const ALL_KEYS: readonly TouchedKey[] = [{ key: "", isPrefix: true }];

/**
 * Inspects the commands of one schema without applying them. `formatOf` (formats.ts) lists all formats, and `applyCommand`
 * (apply/apply-command.ts) applies their commands. See docs/internals/add-a-command.md.
 *
 * The bytes may be malformed. `describe`, `onlyDeletes` and `touchedKeys` then throw a RaftLiteError with a status below
 * 500.
 */
export interface CommandFormat {
  /**
   * Returns the lowest cluster version (raft/cluster-version.ts) that supports the command. Must not throw. The result for
   * given bytes must never change after a release, or two releases would compute different states from one log.
   */
  readonly levelOf: (bytes: Uint8Array) => number;
  /** Describes the command in one line, for /status and the node's log output. */
  readonly describe: (bytes: Uint8Array) => string;
  /** Whether the command stores no value. Such a command is still accepted when disk space is low. */
  readonly onlyDeletes: (bytes: Uint8Array) => boolean;
  /**
   * Returns every key that the command may change. A restarted node rejects `?stale` reads of these keys until it knows
   * whether the command is committed. So extra keys are safe, but a missing key could let a read return an overwritten
   * value.
   */
  readonly touchedKeys: (bytes: Uint8Array) => readonly TouchedKey[];
}
