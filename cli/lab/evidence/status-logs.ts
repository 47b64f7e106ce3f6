import type { LabEntry } from "./entry.ts";
import { hasCommandText, isCommand, isNoOp } from "./entry.ts";
import type { Status } from "./status.ts";
import { entriesOf, logEnd } from "./status.ts";

export const UNREADABLE_LOGS =
  'The lab found none of its commands in the "log" of /status, so it used only the length of that log. The commands may be encoded.';

/**
 * Decides whether the lab can read the logs in a cluster's /status. A program may encode its commands. Its log then seems to
 * lack every write, so the lab must use only the log's length.
 */
export class StatusLogs {
  /** The end of the longest log before the first write. Entries up to there are the program's own. */
  #endBeforeWrites = 0;
  #hasCommand = false;
  #hasOtherEntry = false;

  /** The logs have grown since the first write, and no entry was one of the lab's commands. */
  get areUnreadable(): boolean {
    return this.#hasOtherEntry && !this.#hasCommand;
  }

  /** Returns `status` as the lab may judge it. `commands` are the writes that the lab has sent so far. */
  read(status: Status, commands: readonly string[]): Status {
    if (status.log === null) return status;
    if (commands.length === 0) this.#endBeforeWrites = Math.max(this.#endBeforeWrites, logEnd(status));
    const commandOf = (entry: LabEntry) => commands.find((command) => isCommand(entry, command));
    this.#hasCommand ||= status.log.some(commandOf);
    this.#hasOtherEntry ||= entriesOf(status).some(
      ([index, entry]) => index >= this.#endBeforeWrites && !isNoOp(entry),
    );
    if (this.areUnreadable) return { ...status, log: null, logStart: 0, logLength: logEnd(status) };
    // A command in parts is read with the values beside it, and those may differ between nodes.
    const log = status.log.map((entry) =>
      hasCommandText(entry) ? entry : { ...entry, cmd: commandOf(entry) ?? entry.cmd },
    );
    return { ...status, log };
  }
}
