import { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import { recordInstalledSnapshot } from "../../storage/install-snapshot.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { RaftReader } from "../core.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import { lackingSpaceText } from "../disk/disk-quota.ts";
import { areSame, EntryFingerprints } from "../log/entry-fingerprints.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { SnapshotPart } from "../messages.ts";
import type { Members, Outbox } from "../neighbors.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import type { EventHandlers } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Frame, SnapshotEnd, SnapshotHead } from "./frames.ts";
import { damagedSnapshot, SNAPSHOT_FORMAT, SnapshotFrameReader } from "./frames.ts";
import { IncomingTables } from "./incoming-tables.ts";

interface ReceiverParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly diskQuota: DiskQuota;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly members: Members;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly tail: LogTail;
}

/** The retry delay after a failed RPC. */
const RETRY_MS = 100;
/** A part that has not arrived within this time is requested again. An unusable snapshot is retried after the same time. */
const TIMEOUT_MS = 10_000;
/**
 * After receiving a full-sized snapshot part, the follower pauses for this fraction of the time that the part took, so that
 * the leader has time for its clients. A leader without clients sends shorter parts.
 */
const REST_SHARE = 0.75;
const MAX_REST_MS = 50;
/** A snapshot for which the disk was too small is asked for again after this time, because the data may have shrunk. */
const RETRY_WITHOUT_SPACE_MS = 60_000;
/** A safety factor for the snapshot's size: the same rows may need more database pages here than at the sender. */
const SIZE_MARGIN = 1.05;
const ENTRIES = "entries";

/** @internal */
export const MAX_PART_BYTES = 256 << 10;
/** Replaces that limit where nothing else needs small parts. */
const LARGE_PART_BYTES = 1 << 20;
const MIN_PART_BYTES = 16 << 10;
/** The next part is requested while earlier ones are still to be written, unless those amount to this many full parts. */
const MAX_UNWRITTEN_PARTS = 2;
/** If a part takes this much longer than the fastest part, the next part is smaller. */
const MAX_EXTRA_MS = 120;
/** With this round trip, the leader has time for its clients even between large parts. */
const DISTANT_MS = 40;

/**
 * How much of a snapshot is asked for at once. The leader's heartbeats queue behind each part on a slow link, so the size
 * starts small, and grows only while parts arrive quickly.
 *
 * @internal
 */
export class PartSize {
  bytes = MIN_PART_BYTES;
  #quickestMs = Number.POSITIVE_INFINITY;

  get isDistant(): boolean {
    return this.#quickestMs >= DISTANT_MS;
  }

  /** Adjusts the part size after a part has arrived. `ms` is the time since its request. `mayBeLarge` raises the limit. */
  recordPart(ms: number, mayBeLarge = false): void {
    this.#quickestMs = Math.min(this.#quickestMs, ms);
    const extraMs = ms - this.#quickestMs;
    if (extraMs < MAX_EXTRA_MS / 2) this.bytes *= 2;
    else if (extraMs > MAX_EXTRA_MS) this.halve();
    this.bytes = Math.min(this.bytes, mayBeLarge ? LARGE_PART_BYTES : MAX_PART_BYTES);
  }

  halve(): void {
    // A part counts as slow in comparison with the fastest part so far. If even the smallest size is slow, the link's
    // latency may have grown, so forget the fastest time.
    if (this.bytes === MIN_PART_BYTES) this.#quickestMs = Number.POSITIVE_INFINITY;
    this.bytes = Math.max(MIN_PART_BYTES, this.bytes / 2);
  }
}

/** The snapshot that is being read. */
interface Reading {
  readonly from: NodeId;
  /** The end of this node's log when it began to read. */
  readonly lastIndex: LogIndex;
  readonly frames: SnapshotFrameReader;
  /** The snapshot's number at the sender; 0 if not known yet. */
  number: number;
  offset: number;
  /** The value of `offset` at the last write. */
  written: number;
  /** The disk space that the snapshot needs according to its head frame; 0 if unknown. */
  bytes: number;
  /** The free disk space when the node began to read. */
  readonly freeBefore: number;
  /** When the part in flight was requested. null: none is in flight. */
  askedAt: number | null;
  /** Frames that have arrived and are to be written. */
  arrived: Frame[];
  /** Whether tables are left from an earlier snapshot. */
  hasOldTables: boolean;
  end: SnapshotEnd | null;
}

/**
 * Fetches the snapshot that the leader offers when it has compacted the entries that this node needs. Each part is
 * written to separate tables with the node's next write. Until the snapshot is complete the node keeps its log, and
 * votes according to it.
 *
 * A new leader sends another snapshot. Entries never change, so the received ones are kept, and only the others are
 * fetched.
 */
export class SnapshotReceiver {
  /** Whether nothing is left of any snapshot. `poll` must then be called only once the core has been offered one. */
  isIdle = false;
  readonly on: EventHandlers = {
    SnapshotPart: (part) => this.take(part),
    rpcFailed: ({ messages }, now) => {
      if (messages.some(({ type }) => type === "SnapshotRequest")) this.recordFailure(now);
    },
  };
  readonly #parts: ReceiverParts;
  readonly #outbox: Outbox;
  readonly #tables: IncomingTables;
  #reading: Reading | null = null;
  readonly #partSize = new PartSize();
  /** The index of the last received entry that has been written. */
  #lastEntry: LogIndex = 0;
  /**
   * The sender's compaction point, after which the received log entries begin. If the entries came from several
   * snapshots, it is the latest such point.
   */
  #start: SnapshotHead["start"] = { index: 0, time: 0, commands: 0 };
  /** The highest `SnapshotHead.applied` among the snapshots from which entries were received. */
  #applied: LogIndex = 0;
  /** No snapshot request is sent before this time. */
  #notBefore = 0;
  /** No snapshot is requested until `free` bytes of disk space are free, or the time `until` is reached. */
  #waitsFor = { free: 0, until: 0 };
  /**
   * When the last full-sized part was requested. The pause before the next request is computed from this time. Null if no
   * pause is due.
   */
  #busySince: number | null = null;
  /** When the current pause between parts ends; Infinity if there is no pause. */
  restsUntil = Number.POSITIVE_INFINITY;

  constructor(parts: ReceiverParts, outbox: Outbox) {
    this.#parts = parts;
    this.#outbox = outbox;
    const { storage, stateMachine } = parts.options;
    this.#tables = new IncomingTables(storage.sql, stateMachine.stateTables);
  }

  /** Whether received rows must be written, or obsolete rows must be removed. */
  get needsWrite(): boolean {
    if (this.#tables.hasObsolete) return true;
    return this.#reading === null ? this.#tables.hasIncoming : this.#reading.arrived.length > 0;
  }

  /** Whether the database holds extra data: an incomplete snapshot, or old rows that an installed snapshot has replaced. */
  get takesSpace(): boolean {
    return this.#tables.hasIncoming || this.#tables.hasObsolete;
  }

  /** Asks for the next part, if there is one to ask for. */
  poll(now: number): void {
    const { raft, id, log, diskQuota } = this.#parts;
    if (now >= this.restsUntil) this.restsUntil = Number.POSITIVE_INFINITY;
    const from = raft.snapshotFrom;
    this.isIdle = false;
    if (from === null) {
      diskQuota.lackingForSnapshot = 0;
      // No snapshot is on offer now, perhaps because of an election. Keep the received data, which the next leader's
      // snapshot can reuse. But discard it if the log has grown, because a leader is then sending the missing entries
      // directly.
      if (this.#reading !== null && log.lastIndex > this.#reading.lastIndex) this.#reading = null;
      this.isIdle =
        this.#reading === null && !this.takesSpace && this.restsUntil === Number.POSITIVE_INFINITY;
      return;
    }
    if (now < this.#notBefore) return;
    if (now < this.#waitsFor.until && (diskQuota.space?.free ?? 0) < this.#waitsFor.free) return;
    this.#waitsFor.until = 0;
    if (this.#reading?.from !== from) this.#begin(from);
    const reading = this.#reading!;
    const isWaiting = reading.askedAt !== null && now < reading.askedAt + TIMEOUT_MS;
    if (isWaiting || this.#mustWriteFirst(reading) || reading.end !== null) return;
    // Give up the snapshot if the next part may not fit on the disk, because a failed write would stop the node.
    const needed = reading.offset - reading.written + MAX_PART_BYTES;
    if (reading.offset > 0 && diskQuota.lacking(needed) > 0) {
      this.#waitForSpace(reading, Math.max(needed, reading.bytes - reading.written));
      return;
    }
    if (this.#busySince !== null) {
      this.restsUntil = now + Math.min(MAX_REST_MS, REST_SHARE * (now - this.#busySince));
      this.#notBefore = this.restsUntil;
      this.#busySince = null;
      return;
    }
    reading.askedAt = now;
    const { number: snapshot, offset } = reading;
    const part = { snapshot, offset, maxBytes: this.#partSize.bytes, after: this.#lastEntry };
    this.#outbox.post({ type: "SnapshotRequest", from: id, to: from, ...part });
  }

  /** Whether the next request must wait for a write. If not, the leader reads the next part while this node writes. */
  #mustWriteFirst({ arrived, offset, written }: Reading): boolean {
    if (arrived.length === 0) return false;
    const maxUnwritten = MAX_UNWRITTEN_PARTS * Math.max(MAX_PART_BYTES, this.#partSize.bytes);
    return this.#busySince !== null || arrived.at(-1)!.kind === "end" || offset - written >= maxUnwritten;
  }

  #begin(from: NodeId): void {
    const { log, members, reporter, diskQuota } = this.#parts;
    // A member of a Durable Object group fetches all entries again. The group may have been deleted since the interrupted
    // snapshot, and entries kept from it would hold deleted data.
    if (members.isGroup) this.#lastEntry = 0;
    reporter.report({ type: "snapshot-begun", from, after: log.lastIndex });
    this.#reading = {
      from,
      lastIndex: log.lastIndex,
      frames: new SnapshotFrameReader(),
      number: 0,
      offset: 0,
      written: 0,
      bytes: 0,
      freeBefore: diskQuota.space?.free ?? 0,
      askedAt: null,
      arrived: [],
      hasOldTables: true,
      end: null,
    };
  }

  /** Handles a part from the leader. Its frames are checked now, and written with the next write. */
  take({ from, snapshot, offset, bytes, isLast }: SnapshotPart): void {
    const reading = this.#reading;
    if (reading === null || reading.from !== from || offset !== reading.offset) return;
    // The sender cannot provide a snapshot now. The request is retried later.
    if (snapshot === 0 && reading.number === 0) return;
    if (bytes.length === this.#partSize.bytes) this.#busySince = reading.askedAt;
    if (reading.askedAt !== null)
      this.#partSize.recordPart(this.#parts.clock.now() - reading.askedAt, this.#allowsLargeParts(reading));
    reading.askedAt = null;
    if (snapshot === 0 || (reading.number !== 0 && snapshot !== reading.number)) {
      // The sender has dropped the snapshot, because it restarted or this node was idle for too long.
      this.#reading = null;
      return;
    }
    reading.number = snapshot;
    reading.offset += bytes.length;
    try {
      for (const frame of reading.frames.read(bytes)) {
        if (frame.kind === "head") this.#checkHead(frame.head);
        else if (frame.kind === "rows") this.#tables.check(frame.rows);
        reading.arrived.push(frame);
      }
      if (isLast && reading.arrived.at(-1)?.kind !== "end") throw damagedSnapshot("it has no end");
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      this.#giveUp(error.message);
      return;
    }
    this.#checkSpace(reading);
  }

  /**
   * Large parts need a distant leader, or one without clients, which they would delay. They need disk space for the last part and
   * the next, and a stream, which has no limit on a body's size and never leads to a Durable Object.
   */
  #allowsLargeParts({ from, offset, written }: Reading): boolean {
    if (this.#busySince !== null && !this.#partSize.isDistant) return false;
    if (!this.#outbox.getsReceiptsFrom(from)) return false;
    return this.#parts.diskQuota.lacking(offset - written + 2 * LARGE_PART_BYTES) <= 0;
  }

  /**
   * Gives up the snapshot if the disk is too small for it. The snapshot's first part states the total size, so this is known
   * before the disk fills up.
   */
  #checkSpace(reading: Reading): void {
    const { diskQuota } = this.#parts;
    const [first] = reading.arrived;
    if (first?.kind === "head" && first.head.after === 0) reading.bytes = first.head.bytes ?? 0;
    const needed = SIZE_MARGIN * reading.bytes + MAX_PART_BYTES;
    if (first?.kind === "head" && diskQuota.lacking(needed) > 0) {
      this.#waitForSpace(reading, needed);
      return;
    }
    diskQuota.lackingForSnapshot = 0;
  }

  /** Gives the snapshot up, because `bytes` more of it do not fit into the file system. */
  #waitForSpace({ freeBefore }: Reading, bytes: number): void {
    const { diskQuota, clock } = this.#parts;
    const lacking = diskQuota.lacking(bytes);
    diskQuota.lackingForSnapshot = lacking;
    this.#waitsFor = { free: freeBefore + lacking, until: clock.now() + RETRY_WITHOUT_SPACE_MS };
    this.#giveUp(lackingSpaceText(lacking));
  }

  #checkHead({ format, after }: SnapshotHead): void {
    if (format !== SNAPSHOT_FORMAT) {
      const message = `it has format ${format}, and this release knows ${SNAPSHOT_FORMAT}: upgrade this node`;
      throw new RaftLiteError("snapshot-unknown", message);
    }
    // Reject a snapshot that omits entries which this node does not have. That happens if the node asked to skip
    // entries from an interrupted snapshot, and discarded them before the response arrived.
    if (after > this.#lastEntry) throw damagedSnapshot(`it begins after entry ${after}`);
  }

  /** Handles a failed RPC for the next part. */
  recordFailure(now: number): void {
    this.#notBefore = now + RETRY_MS;
    if (this.#reading !== null) this.#reading.askedAt = null;
    this.#partSize.halve();
  }

  /** Writes what has arrived, or removes what is not needed, in the transaction of a write. */
  write(): void {
    this.#tables.removeObsoleteStep();
    const reading = this.#reading;
    if (reading === null) {
      if (this.#tables.hasIncoming) this.#tables.remove();
      this.#lastEntry = 0;
      return;
    }
    if (reading.arrived.length === 0) return;
    if (reading.hasOldTables) this.#tables.remove(this.#lastEntry > 0 ? ENTRIES : undefined);
    reading.hasOldTables = false;
    const frames = reading.arrived;
    reading.arrived = [];
    reading.written = reading.offset;
    this.#parts.diskQuota.pollSoon();
    for (const frame of frames) {
      if (frame.kind === "head") {
        const isFirst = this.#lastEntry === 0;
        const { start, applied } = frame.head;
        if (isFirst || start.index > this.#start.index) this.#start = start;
        this.#applied = isFirst ? applied : Math.max(applied, this.#applied);
      } else if (frame.kind === "rows") {
        this.#tables.add(frame.rows);
        if (frame.rows.table === ENTRIES)
          this.#lastEntry = Math.max(this.#lastEntry, frame.rows.rows.at(-1)![0] as number);
      } else {
        this.#takeEnd(reading, frame.end);
      }
    }
  }

  #takeEnd(reading: Reading, end: SnapshotEnd): void {
    try {
      this.#tables.checkEnd(end);
      reading.end = end;
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      this.#giveUp(error.message);
    }
  }

  /**
   * Once the whole snapshot is written, returns the function that installs it, in a transaction of its own. The node
   * must stop before that call, and restart from its storage afterwards. null: the snapshot is incomplete, or no longer
   * needed.
   */
  finish(): (() => void) | null {
    const end = this.#reading?.end ?? null;
    if (end === null) return null;
    const { options, applier } = this.#parts;
    if (end.index < this.#applied || end.index < this.#lastEntry || end.contained < this.#start.index) {
      // The entries kept from an interrupted snapshot do not fit this snapshot's state, so start over. Their sender had
      // compacted entries that this state still needs, or sent entries beyond this snapshot's end.
      this.#giveUp("it is older than the entries that were read before");
      return null;
    }
    if (this.#holdsLastEntry(end)) {
      // Discard the snapshot, because the log has caught up without it. Installing it could remove later entries that this
      // node has acknowledged.
      this.#reading = null;
      return null;
    }
    return () => {
      applier.dropUnflushed();
      this.#tables.install(end.tables, end.schema);
      recordInstalledSnapshot(options.storage.sql, { ...end, start: this.#start });
    };
  }

  /**
   * Whether the log already has the snapshot's last entry. Compares fingerprints too: after a rollback of a leader's
   * storage, a different entry may have the same index and term.
   */
  #holdsLastEntry({ index, term, fingerprint }: SnapshotEnd): boolean {
    const { log } = this.#parts;
    if (index > log.lastIndex || log.termAt(index) !== term) return false;
    if (fingerprint === undefined) return true;
    const own = new EntryFingerprints(this.#parts).at(index);
    return own === undefined || areSame(own, fingerprint);
  }

  #giveUp(problem: string): void {
    this.#parts.reporter.report({ type: "snapshot-failed", problem });
    this.#reading = null;
    this.#lastEntry = 0;
    this.#notBefore = this.#parts.clock.now() + TIMEOUT_MS;
  }
}
