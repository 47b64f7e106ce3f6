import { RaftLiteError } from "../../errors.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import type { Backup } from "../api.ts";
import type { Uses } from "../context/node-context.ts";
import { unavailableError } from "../requests/refusals.ts";
import { endsOnlyCopy } from "../state-machine/table-copies.ts";
import { readSnapshot } from "./snapshot.ts";

type BackupsContext = Uses<"applier" | "fail" | "id" | "isOpen" | "log" | "options" | "schedule">;

/** A requested backup that waits until the entries up to `index` are in storage. */
interface PendingBackup {
  readonly index: LogIndex;
  readonly term: Term;
  readonly resolve: (backup: Backup) => void;
  readonly reject: (error: unknown) => void;
}

/** Serves backups of this node's data. Each client reads its own copy at its own pace. */
export class Backups {
  readonly #context: BackupsContext;
  #waiting: PendingBackup[] = [];
  readonly #open = new Set<Backup>();

  constructor(context: BackupsContext) {
    this.#context = context;
  }

  /** Whether a backup is being read. The log must not be compacted meanwhile. */
  get areRead(): boolean {
    return this.#open.size > 0;
  }

  /** Whether the next storage write must flush all applied state, because a backup is waiting for it. */
  get needFlush(): boolean {
    const { applier, log } = this.#context;
    // Do not wait for a flush while another backup or snapshot is reading the tables, because that blocks flushes. The new
    // backup then holds the older flushed state, plus the log entries since.
    return !applier.isFlushHeld && this.#waiting.some(({ index }) => index > log.applied);
  }

  /** Begins a copy of everything that is applied at the call. Rejects with `no-copy` 501 and `stopping` 503. */
  begin(): Promise<Backup> {
    return new Promise((resolve, reject) => {
      const { applied: index, appliedTerm: term } = this.#context.applier;
      this.#waiting.push({ index, term, resolve, reject });
      this.#context.schedule();
    });
  }

  /** Starts the waiting backups once their data is written. Called in each loop turn. */
  poll(): void {
    if (this.#waiting.length === 0 || this.needFlush) return;
    if (!this.#waiting.every((one) => this.#isWritten(one))) return;
    for (const { index, resolve, reject } of this.#waiting.splice(0)) {
      try {
        resolve(this.open(false, index));
      } catch (error) {
        reject(error);
      }
    }
  }

  /**
   * Whether the backup's last entry is in the stored log. An entry can be applied before it is written, and until then
   * storage may hold a different entry at that index.
   */
  #isWritten({ index, term }: PendingBackup): boolean {
    const { log } = this.#context;
    return index <= log.applied || (index <= log.lastIndex && log.termAt(index) === term);
  }

  /** Opens a backup. `withTail` includes unapplied entries, which may not be committed. `atLeast`: see `SnapshotSource`. */
  open(withTail: boolean, atLeast: LogIndex = 0): Backup {
    const { options, log, applier, id, isOpen } = this.#context;
    if (!isOpen) throw unavailableError("stopping", id, "none");
    if (log.lastIndex === 0) throw notStartedError();
    const copy = applier.copyState();
    if (copy === null) throw noCopyError();
    const frames = readSnapshot({ storage: options.storage, log, copy, withTail, atLeast }, 0);
    // Read the first frame now, to start the generator. Its `finally` block releases the state machine's copy. If the backup
    // were closed before the generator had started, that block would never run.
    let first = frames.next().value as Uint8Array | null;
    const backup: Backup = {
      next: () => {
        if (!this.#open.has(backup)) throw unavailableError("stopping", id, "none");
        const head = first;
        first = null;
        return head ?? this.#next(frames);
      },
      end: () => {
        this.#open.delete(backup);
        frames.return(0);
        this.#context.schedule();
      },
    };
    this.#open.add(backup);
    return backup;
  }

  #next(frames: Generator<Uint8Array, LogIndex>): Uint8Array | null {
    try {
      const { done, value } = frames.next();
      return done ? null : value;
    } catch (error) {
      // A storage read error is fatal for the node, here as elsewhere. Errors that only invalidate this backup
      // (`endsOnlyCopy`) are not.
      if (!endsOnlyCopy(error)) this.#context.fail(error);
      throw error;
    }
  }

  /** Ends the copies that have begun. Their readers get an error. */
  endOpen(): void {
    for (const backup of [...this.#open]) backup.end();
  }

  /** Aborts all open and waiting backups when the node stops. */
  close(): void {
    this.endOpen();
    const error = unavailableError("stopping", this.#context.id, "none");
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }
}

function notStartedError(): RaftLiteError {
  return new RaftLiteError("no-data", "this node has no data yet", { status: 503 });
}

function noCopyError(): RaftLiteError {
  const message = "this node's state machine does not support copying its state (StateMachine.stateTables)";
  return new RaftLiteError("no-copy", message, { status: 501 });
}
