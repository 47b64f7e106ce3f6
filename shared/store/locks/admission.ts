import type { CommandBytes } from "../../storage/entry.ts";

/** A command in the leader's log that is not applied yet. */
export interface UnappliedCommand extends CommandBytes {
  readonly isCommitted: boolean;
}

/**
 * Checks that a leader makes before it appends a client's command. They cannot be part of `apply`, because members that run an
 * earlier release must get the same results from the log.
 */
export interface Admission {
  /** A line for the log of a new leader, or null. */
  readonly notice: string | null;
  /** Whether the command may have a condition or a prefix. Other commands need no check. Never throws. */
  mayNeedCheck(schema: number, bytes: Uint8Array): boolean;
  /**
   * Returns why the command must not be appended, or null. The reason `not-ready` means that an unapplied command decides
   * this, so the sender tries again.
   */
  refusalOf(command: CommandBytes, unapplied: () => Iterable<UnappliedCommand>): string | null;
  /** Returns the result for a command that a leader has refused for this reason, or undefined if it should be sent again. */
  resultOf(reason: string, command: CommandBytes): unknown;
}
