import { RaftLiteError } from "../../shared/errors.ts";
import { CLIENT_BODY_LIMIT_BYTES, LARGE_BODY_BYTES } from "../../shared/http/limits.ts";
import { DEFAULT_MAX_WAITING_BYTES } from "../../shared/replica/defaults.ts";

/** After this much silence, a large upload is dropped if another one needs its room. */
const STALLED_MS = 3_000;
/** Small bodies always have this much room. */
const RESERVED_SMALL_BYTES = 16 << 20;
const MAX_PEER_BYTES = 64 << 20;

const NOTHING = Buffer.alloc(0);

/** Uploads that share a memory limit. */
interface Pool {
  /** The one that has been silent for longest comes first. */
  readonly uploads: Set<Upload>;
  bytes: number;
  readonly hasRoomFor: (bytes: number) => boolean;
  /** How long an upload must have been silent to lose its place to a newer one. */
  readonly stalledMs: number;
}

/**
 * Bounds the memory of request bodies that are still arriving at a node.
 *
 * Clients' bodies count toward the node's limit on pending bytes. At that limit, a large body takes the room of stalled
 * uploads, and then of those that began after it. So a new one is refused at once, and an old one finishes, however slowly.
 *
 * Small bodies and those of peers are never refused. Each of these two kinds has room of its own, and small bodies may also use
 * what large ones leave. When it is full, the upload that has been silent for longest is dropped, but steady ones go last.
 */
export class Uploads {
  readonly small: Pool;
  readonly peers: Pool = poolOf((bytes) => bytes <= MAX_PEER_BYTES, 0);
  readonly large: Pool;

  /** `hasRoomFor` says whether the node could accept commands of that size in addition to its pending ones. */
  constructor(hasRoomFor: (bytes: number) => boolean = (bytes) => bytes <= DEFAULT_MAX_WAITING_BYTES) {
    this.small = poolOf((bytes) => bytes <= RESERVED_SMALL_BYTES || hasRoomFor(bytes + this.large.bytes), 0);
    this.large = poolOf(
      (bytes) => hasRoomFor(bytes + Math.min(this.small.bytes, RESERVED_SMALL_BYTES)),
      STALLED_MS,
    );
  }

  /**
   * Returns null if there is no room for the body. Respond with `noRoomForUpload` then, and also when `onDropped` is called.
   * `length` is null if the client has not announced it. Only peers have a `limitBytes` above `CLIENT_BODY_LIMIT_BYTES`.
   */
  begin(length: number | null, limitBytes: number, onDropped: () => void): Upload | null {
    const upload = new Upload(this, length, limitBytes, onDropped);
    return upload.mayBegin() ? upload : null;
  }
}

/** A request body that is still arriving. It holds its memory until `end` is called or it is dropped. */
export class Upload {
  static #count = 0;
  /** The bytes that have arrived. */
  size = 0;
  readonly #number = Upload.#count++;
  readonly #uploads: Uploads;
  readonly #length: number | null;
  readonly #limitBytes: number;
  readonly #onDropped: () => void;
  /** One growing buffer, because a list of tiny chunks would take many times their size. */
  #buffer: Buffer = NOTHING;
  /** The pool that counts the buffer. */
  #pool: Pool | null = null;
  readonly #beganAt = performance.now();
  #heardAt = 0;
  #hasEnded = false;

  constructor(uploads: Uploads, length: number | null, limitBytes: number, onDropped: () => void) {
    this.#uploads = uploads;
    this.#length = length;
    this.#limitBytes = limitBytes;
    this.#onDropped = onDropped;
  }

  mayBegin(): boolean {
    const length = this.#length ?? 0;
    const pool = this.#poolFor(length);
    return pool !== this.#uploads.large || this.#makeRoom(pool, length, false);
  }

  /** The body must stay within its length and limit. If there is no room for the chunk, this calls `onDropped`. */
  add(chunk: Buffer): void {
    if (this.#hasEnded) return;
    const at = this.size;
    this.size += chunk.length;
    if (at === 0 && this.size === (this.#length ?? 0)) {
      this.#buffer = chunk;
      return;
    }
    const pool = this.#poolFor(this.#length ?? this.size);
    this.#leavePool();
    if (this.size > this.#buffer.length) {
      const bytes = Math.min(2 * this.size, this.#length ?? this.#limitBytes);
      if (!this.#makeRoom(pool, bytes, true)) {
        this.#drop();
        return;
      }
      const grown = Buffer.allocUnsafeSlow(bytes);
      this.#buffer.copy(grown, 0, 0, at);
      this.#buffer = grown;
    }
    chunk.copy(this.#buffer, at);
    this.#heardAt = performance.now();
    this.#pool = pool;
    pool.uploads.add(this);
    pool.bytes += this.#buffer.length;
  }

  /** Frees the upload's memory, and returns what has arrived. */
  end(): Buffer {
    const body = this.#buffer.subarray(0, this.size);
    this.#leavePool();
    this.#buffer = NOTHING;
    this.#hasEnded = true;
    return body;
  }

  #poolFor(length: number): Pool {
    const { small, large, peers } = this.#uploads;
    if (this.#limitBytes > CLIENT_BODY_LIMIT_BYTES) return peers;
    return length < LARGE_BODY_BYTES ? small : large;
  }

  /** A lone upload always has room, so that the retry of an applied write gets its result from a full node. */
  #makeRoom(pool: Pool, bytes: number, hasBegun: boolean): boolean {
    const fits = (): boolean => pool.bytes === 0 || pool.hasRoomFor(pool.bytes + bytes);
    const now = performance.now();
    for (const sparesSteady of [true, false]) {
      for (const other of pool.uploads) {
        if (now - other.#heardAt < pool.stalledMs || fits()) break;
        if (!(sparesSteady && other.#isSteady(now))) other.#drop();
      }
    }
    if (!hasBegun || fits()) return fits();
    const newer = [...pool.uploads].filter((other) => other.#number > this.#number);
    newer.sort((a, b) => a.#number - b.#number);
    while (newer.length > 0 && !fits()) newer.pop()!.#drop();
    return fits();
  }

  /** Whether the upload has not stalled, and had been arriving for longer than it has now been silent. */
  #isSteady(now: number): boolean {
    return now - this.#heardAt < Math.min(STALLED_MS, this.#heardAt - this.#beganAt);
  }

  #drop(): void {
    this.end();
    this.#onDropped();
  }

  #leavePool(): void {
    if (this.#pool?.uploads.delete(this)) this.#pool.bytes -= this.#buffer.length;
  }
}

/** The 429 for an upload that was refused or dropped. */
export function noRoomForUpload(): RaftLiteError {
  const message =
    "this node is overloaded (pending writes and unfinished uploads fill its memory limit): try again soon";
  return new RaftLiteError("overloaded", message, { status: 429, details: { outcome: "none" } });
}

function poolOf(hasRoomFor: Pool["hasRoomFor"], stalledMs: number): Pool {
  return { uploads: new Set(), bytes: 0, hasRoomFor, stalledMs };
}
