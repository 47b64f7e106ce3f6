import type { KeyList } from "../../store/lists/key-list.ts";
import type { Pacer } from "../pacer.ts";
import type { Evictable, KeptBodies } from "./kept-bodies.ts";
import type { Piece, PieceMaker } from "./list-pieces.ts";

/** New clients can share a list that is being streamed until all its readers have consumed this many chunks. */
const JOINABLE_PIECES = 8;

/** The body of a long list, with what a host needs to account for its memory. */
export interface ListStream extends ReadableStream<Uint8Array> {
  /** True if the list is the response to a blocking read that had to wait. */
  readonly hasWaited: boolean;
  /**
   * Returns an object that identifies the stream's next chunk. Streams that share the chunk return the same object, so that
   * the host reserves memory for it only once.
   */
  nextPiece(): object;
}

/** Returns the cost of sending already encoded bytes, in steps (the pacer's unit of work). */
export function stepsToSend(bytes: Uint8Array | null): number {
  return 8 + Math.floor((bytes?.length ?? 0) / 2048);
}

/** The position of one encoded chunk within a shared list. */
class ListPosition implements Evictable {
  /** The last key or name before this chunk; null for the first chunk. */
  readonly after: string | null;
  /** The number of readers that take this piece next. */
  readers = 0;
  piece: Piece | null = null;
  maker: PieceMaker | null = null;
  /** The next position; undefined until this piece has been encoded; null if this piece ends the list. */
  next: ListPosition | null | undefined;

  constructor(after: string | null) {
    this.after = after;
  }

  evict(): void {
    this.piece = null;
  }

  closeMaker(): void {
    this.maker?.close();
    this.maker = null;
  }
}

/**
 * A snapshot of a list as JSON, in pieces that are encoded once for all readers. The first reader that needs a piece encodes
 * it, so no reader waits for a slower one. A reader that falls behind the cached pieces encodes them again from the same
 * snapshot, and shares them with nearby readers.
 */
export class SharedList {
  /**
   * Whether new readers may still join. While the list is open, the store must keep the old data that it shows. So joining
   * must end at some point, or a steady flow of readers could keep that data forever.
   */
  isJoinable = true;
  readonly #list: KeyList;
  readonly #kept: KeptBodies;
  readonly #makerAfter: (after: string | null) => PieceMaker;
  /** The position of the slowest reader, or an earlier one. */
  #first = new ListPosition(null);
  #readers = 0;

  /** Closes `list` when the last reader has left. */
  constructor(list: KeyList, kept: KeptBodies, makerAfter: (after: string | null) => PieceMaker) {
    this.#list = list;
    this.#kept = kept;
    this.#makerAfter = makerAfter;
  }

  /** Adds a reader, and returns its starting position. */
  join(): ListPosition {
    this.#readers++;
    this.#first.readers++;
    return this.#first;
  }

  /**
   * Does one time slice of work for a reader. Returns the chunk at the position `place`, or a null chunk if encoding has not
   * finished.
   */
  work(place: ListPosition): { readonly piece: Piece | null; readonly steps: number } {
    if (place.piece !== null) return { piece: place.piece, steps: stepsToSend(place.piece.bytes) };
    const maker = place.maker ?? this.#makerAfter(place.after);
    // Detach the encoder first, so that it is not used again if it throws.
    place.maker = null;
    const { piece, steps } = this.#orEnd(() => maker.work(place.next === null ? null : place.next?.after));
    if (piece === null) {
      place.maker = maker;
      return { piece, steps };
    }
    place.piece = piece;
    this.#kept.add(place, piece.bytes.length);
    place.next ??= piece.endsList ? null : new ListPosition(piece.last);
    if (place.next?.piece === null && place.next.maker === null) place.next.maker = maker;
    else maker.close();
    return { piece, steps: steps + stepsToSend(piece.bytes) };
  }

  #orEnd<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      this.isJoinable = false;
      throw error;
    }
  }

  /** Moves a reader past the piece that `work` has returned. null: the list has ended, and the reader has left. */
  advance(place: ListPosition): ListPosition | null {
    const next = place.next ?? null;
    if (next === null) {
      this.isJoinable = false;
      this.leave(place);
      return null;
    }
    next.readers++;
    place.readers--;
    this.#trim();
    return next;
  }

  leave(place: ListPosition): void {
    if (--place.readers === 0) place.closeMaker();
    if (--this.#readers > 0) {
      this.#trim();
      return;
    }
    this.isJoinable = false;
    for (let one: ListPosition | null | undefined = this.#first; one; one = one.next) this.#drop(one);
    this.#list.close();
  }

  /** Drops the pieces that all readers have passed. */
  #trim(): void {
    let slowest = this.#first;
    let passed = 0;
    for (; slowest.readers === 0; passed++) slowest = slowest.next!;
    if (passed === 0 || (this.isJoinable && passed < JOINABLE_PIECES)) return;
    this.isJoinable = false;
    for (; this.#first !== slowest; this.#first = this.#first.next!) this.#drop(this.#first);
    this.#list.releaseUpTo(slowest.after!);
  }

  #drop(place: ListPosition): void {
    place.closeMaker();
    this.#kept.evict(place);
  }
}

/** One client of a shared list. */
export class ListReader {
  readonly #list: SharedList;
  /** The reader's position in the list; null once the reader has finished or was cancelled. */
  #place: ListPosition | null;

  constructor(list: SharedList) {
    this.#list = list;
    this.#place = list.join();
  }

  /**
   * Resolves with this reader's next chunk, which may take several time slices. Resolves with null if the reader was
   * cancelled meanwhile.
   */
  async piece(pacer: Pacer): Promise<Piece | null> {
    for (;;) {
      await pacer.turn();
      let spent = 0;
      try {
        if (this.#place === null) return null;
        const { piece, steps } = this.work();
        spent = steps;
        if (piece !== null) return piece;
      } finally {
        pacer.done(spent);
      }
    }
  }

  /** Calls `SharedList.work` at this reader's position. Removes the reader from the list if that call throws. */
  work(): ReturnType<SharedList["work"]> {
    try {
      return this.#list.work(this.#place!);
    } catch (error) {
      this.leave();
      throw error;
    }
  }

  leave(): void {
    if (this.#place !== null) this.#list.leave(this.#place);
    this.#place = null;
  }

  /** Returns a stream of the whole list. `onEnd` is called when the stream ends or is cancelled, and may be called twice. */
  stream(pacer: Pacer, hasWaited: boolean, onEnd: () => void): ListStream {
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      try {
        const piece = await this.piece(pacer);
        if (piece === null || this.#place === null) return;
        this.#place = this.#list.advance(this.#place);
        controller.enqueue(piece.bytes);
        if (piece.endsList) controller.close();
      } finally {
        if (this.#place === null) onEnd();
      }
    };
    const cancel = (): void => {
      this.leave();
      onEnd();
    };
    // Produce a piece only when the connection is ready for it.
    const stream = new ReadableStream<Uint8Array>({ pull, cancel }, { highWaterMark: 0 });
    return Object.assign(stream, { hasWaited, nextPiece: () => this.#place ?? this });
  }
}
