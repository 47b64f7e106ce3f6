import type { Pacer } from "./pacer.ts";

/** A piece is about this long, in characters, which keeps the buffers small even for a very long array. */
export const PIECE_LENGTH = 128 * 1024;
export const PIECE_STEPS = 256;
/** Producing this many characters takes about as long as a step. */
export const CHARACTERS_PER_STEP = 1024;

const encoder = new TextEncoder();

/** Yields the next item as JSON, or null for a step of work without an item. The first step must yield an item. */
export type JsonItems = Iterator<string | null, void>;

/** Returns `count` empty steps, which charge the pacer for work that an item's length does not reflect. */
export function idleSteps(count: number): null[] {
  return new Array(count).fill(null);
}

/** For an array inside an object: the text before the array, and the text after it. */
export interface Around {
  readonly before: string;
  readonly behind: string;
}

/**
 * A JSON array as a response body: one text if it is short, and otherwise a stream whose pieces are made as they are
 * sent. Returns null if there are no items and no surrounding text. Call it in a turn of `pacer`; it ends that turn.
 */
export function jsonArrayBody(
  items: JsonItems,
  pacer: Pacer,
  around?: Around,
): string | ReadableStream<Uint8Array> | null {
  let isEmpty = true;
  let isOver = false;
  let text = take(`${around?.before ?? ""}[`);
  if (isOver) return isEmpty && around === undefined ? null : text;
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        // A stream does not call `pull` again if nothing was enqueued.
        while (text === "") {
          await pacer.turn();
          text = take("");
        }
        controller.enqueue(encoder.encode(text));
        text = "";
        if (isOver) controller.close();
      },
      cancel() {
        items.return?.();
      },
    },
    // Produce a piece only when the connection is ready for it.
    { highWaterMark: 0 },
  );

  /** The next piece, after `opening`. It may be empty; the last one ends the array. Ends the pacer's turn. */
  function take(opening: string): string {
    let piece = opening;
    let steps = 0;
    try {
      for (; steps < PIECE_STEPS && piece.length < PIECE_LENGTH; steps++) {
        const { value, done } = items.next();
        if (done) {
          isOver = true;
          piece += `]${around?.behind ?? ""}`;
          break;
        }
        if (value === null) continue;
        if (!isEmpty) piece += ",";
        piece += value;
        isEmpty = false;
      }
      return piece;
    } finally {
      pacer.done(steps + Math.floor(piece.length / CHARACTERS_PER_STEP));
    }
  }
}
