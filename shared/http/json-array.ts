import type { Pacer } from "./pacer.ts";

/** The approximate length of a streamed chunk, in characters. Chunks keep the buffers small even for a very long array. */
export const PIECE_LENGTH = 128 * 1024;
export const PIECE_STEPS = 256;
/** Producing this many characters counts as one step, the pacer's unit of work. */
export const CHARACTERS_PER_STEP = 1024;

const encoder = new TextEncoder();

/** Yields each array item as JSON, or null for a unit of work that produced no item. The first value must be an item. */
export type JsonItems = Iterator<string | null, void>;

/**
 * Returns `count` nulls to yield among `JsonItems`. A null adds nothing to the output, but counts as one unit of work. Yield
 * them after an item that is short but was costly to read, so that the pacer pauses sooner.
 */
export function idleSteps(count: number): null[] {
  return new Array(count).fill(null);
}

/** For an array inside an object: the text before the array, and the text after it. */
export interface Around {
  readonly before: string;
  readonly behind: string;
}

/**
 * Builds a response body from a JSON array: a string if the array is short, and otherwise a stream whose chunks are produced
 * on demand. Returns null if there are no items and no surrounding text. Await `pacer.turn` first, because this function
 * calls `pacer.done`.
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
        // Loop until there is text, because a stream does not call `pull` again if nothing was enqueued.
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

  /**
   * Returns the next chunk, prefixed with `opening`, and calls `pacer.done`. A chunk may be empty; the last chunk closes the
   * array.
   */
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
