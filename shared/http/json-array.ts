import type { Pacer } from "./pacer.ts";

/** A piece is about this long, in characters, which keeps the buffers small even for a very long array. */
export const PIECE_LENGTH = 128 * 1024;
export const PIECE_STEPS = 256;
/** Producing this many characters takes about as long as a step. */
export const CHARACTERS_PER_STEP = 1024;

const encoder = new TextEncoder();

/** The next item, as JSON; null where a step has brought none. The first step brings one. */
export type JsonItems = Iterator<string | null, void>;

/** Steps that bring no item: they account for work that a short item does not show. */
export function idleSteps(count: number): null[] {
  return new Array(count).fill(null);
}

/** Of an array within an object: what goes before the array, and what behind it. */
export interface Around {
  readonly before: string;
  readonly behind: string;
}

/**
 * The text of a JSON array as a reply's body: whole when it is short, a stream of pieces otherwise, made as they are
 * sent; null when there are no items, and nothing around them. To be called in a turn of `pacer`, which it ends.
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
    // No piece is made before the connection takes it.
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
