import { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { ReplicaOptions } from "../options.ts";
import { unavailableError } from "../refusals.ts";
import type { Backup } from "../requests.ts";
import type { EventHandlers, Service } from "../services.ts";
import { EVERY_TURN, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { MachineKind } from "../state-machine/kind.ts";
import { canCopyCurrent } from "../state-machine/kind.ts";
import { endsOnlyCopy } from "../state-machine/table-copies.ts";
import type { Turns } from "../turns.ts";
import type { CurrentSource } from "./current-backup.ts";
import { readBackupWithTail, readCurrentBackup } from "./current-backup.ts";
import { readSnapshot } from "./snapshot.ts";

interface BackupsParts {
  readonly applier: Applier;
  readonly id: NodeId;
  readonly kind: MachineKind;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/** A requested backup that waits until the entries up to `index` are in storage. */
interface PendingBackup {
  readonly index: LogIndex;
  readonly term: Term;
  readonly resolve: (backup: Backup) => void;
  readonly reject: (error: unknown) => void;
}

/** Serves backups of this node's data. Each client reads its own copy at its own pace. */
export class Backups implements Service {
  pollAt: number = NEVER;
  readonly on: EventHandlers = { erasing: () => this.#endOpen() };
  readonly #parts: BackupsParts;
  #waiting: PendingBackup[] = [];
  readonly #open = new Set<Backup>();

  constructor(parts: BackupsParts) {
    this.#parts = parts;
  }

  /** Whether a backup is being read. The log must not be compacted meanwhile. */
  get areRead(): boolean {
    return this.#open.size > 0;
  }

  /** Whether the next storage write must flush all applied state, because a backup is waiting for it. */
  get needFlush(): boolean {
    const { applier, log } = this.#parts;
    // Do not wait for a flush while another backup or snapshot is reading the tables, because that blocks flushes. The new
    // backup then holds the older flushed state, plus the log entries since.
    return !applier.isFlushHeld && this.#waiting.some(({ index }) => index > log.applied);
  }

  /** Whether a backup with the unapplied entries would have to apply them itself, which fails if the cluster goes on. */
  get needsReplay(): boolean {
    const { log, applier } = this.#parts;
    return log.lastIndex > applier.applied && this.#currentSource() !== null;
  }

  /** Returns null unless the state machine's backups hold only its current state. */
  #currentSource(): CurrentSource | null {
    const { options, log, tail, applier, kind } = this.#parts;
    if (!canCopyCurrent(kind)) return null;
    return { storage: options.storage, log, tail, applier, kind };
  }

  /** Begins a copy of everything that is applied at the call. Rejects with `no-copy` 501 and `stopping` 503. */
  async begin(): Promise<Backup> {
    if (this.#currentSource() !== null) return this.open({ withTail: false });
    return await new Promise((resolve, reject) => {
      const { applied: index, appliedTerm: term } = this.#parts.applier;
      this.#waiting.push({ index, term, resolve, reject });
      this.pollAt = EVERY_TURN;
      this.#parts.turns.schedule();
    });
  }

  /** Starts the waiting backups once their data is written. */
  poll(): void {
    if (this.needFlush || !this.#waiting.every((one) => this.#isWritten(one))) return;
    this.pollAt = NEVER;
    for (const { index, resolve, reject } of this.#waiting.splice(0)) {
      try {
        resolve(this.open({ withTail: false, atLeast: index }));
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
    const { log } = this.#parts;
    return index <= log.applied || (index <= log.lastIndex && log.termAt(index) === term);
  }

  /** Opens a backup. `withTail` includes unapplied entries, which may not be committed. `atLeast`: see `SnapshotSource`. */
  open({ withTail, atLeast = 0 }: { readonly withTail: boolean; readonly atLeast?: LogIndex }): Backup {
    const { log, id } = this.#parts;
    const { isOpen } = this.#parts.turns;
    if (!isOpen) throw unavailableError("stopping", id, "none");
    if (log.lastIndex === 0) throw notStartedError();
    const frames = this.#framesOf(withTail, atLeast);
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
        frames.return(undefined);
        this.#parts.turns.schedule();
      },
    };
    this.#open.add(backup);
    return backup;
  }

  #framesOf(withTail: boolean, atLeast: LogIndex): Generator<Uint8Array, unknown> {
    const { options, log, applier } = this.#parts;
    const source = this.#currentSource();
    if (source !== null)
      return withTail && this.needsReplay ? readBackupWithTail(source) : readCurrentBackup(source);
    const copy = applier.copyState();
    if (copy === null) throw noCopyError();
    return readSnapshot({ storage: options.storage, log, copy, withTail, atLeast }, 0);
  }

  #next(frames: Generator<Uint8Array, unknown>): Uint8Array | null {
    try {
      const { done, value } = frames.next();
      return done ? null : value;
    } catch (error) {
      // A storage read error is fatal for the node, here as elsewhere. Errors that only invalidate this backup
      // (`endsOnlyCopy`) are not.
      if (!endsOnlyCopy(error)) this.#parts.turns.fail(error);
      throw error;
    }
  }

  /** Ends the copies that have begun. Their readers get an error. */
  #endOpen(): void {
    for (const backup of [...this.#open]) backup.end();
  }

  /** Aborts all open and waiting backups when the node stops. */
  close(): void {
    this.#endOpen();
    const error = unavailableError("stopping", this.#parts.id, "none");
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
