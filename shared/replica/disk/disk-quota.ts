import { FOR_VALUES } from "../../text/disk-notice.ts";
import { sizeText } from "../../text/size-text.ts";
import type { DiskSpace } from "../ports.ts";
import { EVERY_TURN } from "../services.ts";

/**
 * The upper limit of the disk reserve, which is the free space that new values may not use. It is enough for the Node host's
 * write-ahead log, the largest group commit and the flight recorder's files.
 */
const MAX_RESERVE_BYTES = 128 << 20;
/** The fraction of the disk reserve that delete commands may use. The rest is kept for storing terms and votes. */
const FOR_DELETIONS = 0.75;
/** A full disk stays full until this fraction of the reserve fits besides the largest refused command. */
const HYSTERESIS_SHARE = 1 / 8;
const POLL_EVERY_MS = 100;
/** A command is written twice: to the write-ahead log, and from there to the database. */
const WRITTEN_TIMES = 2;

function reserveOf(quota: number): number {
  return Math.min((1 - FOR_VALUES) * quota, MAX_RESERVE_BYTES);
}

/** By how many bytes the data may grow until new values are refused. */
export function bytesLeft({ used, quota, free }: DiskSpace): number {
  return Math.max(0, Math.floor(Math.min(FOR_VALUES * quota - used, free - reserveOf(quota))));
}

export function lackingSpaceText(bytes: number): string {
  return `this node needs about ${sizeText(bytes)} more free disk space to receive a snapshot`;
}

/**
 * Decides whether this node has disk space for client commands. The check comes before a command is appended to any log,
 * because afterwards the command can no longer be rejected.
 */
export class DiskQuota {
  /** When the next measurement is due. */
  pollAt: number = EVERY_TURN;
  /** The bytes that the file system lacks for the snapshot that this node needs (snapshots/snapshot-receiver.ts). */
  lackingForSnapshot = 0;
  readonly #readSpace: (() => DiskSpace) | undefined;
  #space: DiskSpace | null = null;
  #reserve = 0;
  /** How many bytes still fit: for commands that write values, and for deletions. */
  #forValues = Number.POSITIVE_INFINITY;
  #forDeletions = Number.POSITIVE_INFINITY;
  #isFull = false;
  /** Hysteresis: a full disk counts as full until more than this many bytes fit. */
  #enough = 0;

  constructor(readSpace: (() => DiskSpace) | undefined) {
    this.#readSpace = readSpace;
  }

  /** The disk space at the last poll, or null if the host does not report disk space. */
  get space(): DiskSpace | null {
    return this.#space;
  }

  /**
   * Reads the current disk space, without affecting which commands are refused. Returns the last polled value if the storage
   * is closed or has failed.
   */
  presentSpace(): DiskSpace | null {
    try {
      return this.#readSpace?.() ?? null;
    } catch {
      return this.#space;
    }
  }

  /** The size of the largest write for which the file system has space now. The quota and the reserve do not limit it. */
  largestWrite(): number {
    return (this.presentSpace()?.free ?? Number.POSITIVE_INFINITY) / WRITTEN_TIMES;
  }

  /** Whether the disk counts as full, so that commands that write values are rejected. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Bytes of values that still fit. */
  get left(): number {
    return this.#isFull ? 0 : Math.max(0, this.#forValues);
  }

  /** Returns how much more free space the file system needs to store `bytes` of a snapshot. The quota does not limit snapshots. */
  lacking(bytes: number): number {
    return this.#space === null ? 0 : Math.max(0, Math.ceil(bytes + this.#reserve - this.#space.free));
  }

  /**
   * Measures the disk space, if a measurement is due. Call it only while all accepted commands are written, because the
   * measurement replaces the reservations made with `take`.
   *
   * Pass the log's size as `logBytes` while the database holds a second copy of the data: an incoming snapshot, or the data
   * that a snapshot has replaced. That copy must not count against the quota. So the size of the node's own data is then
   * estimated as the previous size or `logBytes`, whichever is more.
   */
  poll(now: number, logBytes: number | null = null): void {
    if (now < this.pollAt) return;
    this.pollAt = now + POLL_EVERY_MS;
    if (this.#readSpace === undefined) return;
    const space = this.#readSpace();
    const own = logBytes === null ? space.used : Math.max(logBytes, this.#space?.used ?? 0);
    this.#space = { ...space, used: Math.min(space.used, own) };
    const { used, quota, free } = this.#space;
    this.#reserve = reserveOf(quota);
    this.#forValues = Math.min(FOR_VALUES * quota - used, (free - this.#reserve) / WRITTEN_TIMES);
    this.#forDeletions = (free - (1 - FOR_DELETIONS) * this.#reserve) / WRITTEN_TIMES;
    if (this.#forValues <= this.#enough) {
      this.#becomeFull(0);
    } else {
      this.#isFull = false;
      this.#enough = 0;
    }
  }

  /**
   * Returns whether a command that writes values may be appended. If it does not fit, the disk becomes full: smaller values
   * are then rejected too, so that the state does not flap.
   */
  admitValues(bytes: number): boolean {
    if (bytes > this.#forValues) this.#becomeFull(bytes);
    return !this.#isFull;
  }

  /** Whether the disk has space for a command that only deletes. It may use a part of the reserve. */
  fitsDeletion(bytes: number): boolean {
    return bytes <= this.#forDeletions;
  }

  #becomeFull(refusedBytes: number): void {
    this.#isFull = true;
    this.#enough = Math.max(this.#enough, refusedBytes + HYSTERESIS_SHARE * this.#reserve);
  }

  /** Makes the next `poll` read the disk space, because much was written or freed. */
  pollSoon(): void {
    this.pollAt = EVERY_TURN;
  }

  /** Reserves the space for a command that will be written. */
  take(bytes: number): void {
    this.#forValues -= bytes;
    this.#forDeletions -= bytes;
  }
}
