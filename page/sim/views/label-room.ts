import type { Box, Point } from "../../views/picture.tsx";
import { LETTER_HEIGHT, letterWidth } from "../../views/picture.tsx";

/** The space around a label, which holds its arrowhead. */
const CLEARANCE = 4;

function overlap(one: Box, other: Box): boolean {
  return (
    2 * Math.abs(one.x - other.x) < one.width + other.width &&
    2 * Math.abs(one.y - other.y) < one.height + other.height
  );
}

/** Gives out the picture's free space, so that no message's label covers a node or another label. */
export class LabelRoom {
  readonly #taken: Box[];

  constructor(taken: readonly Box[]) {
    this.#taken = [...taken];
  }

  /** Reserves the first of `places` at which the label covers nothing. Returns undefined if there is none. */
  take(word: string, places: readonly Point[]): Point | undefined {
    const size = { width: letterWidth(word) + CLEARANCE, height: LETTER_HEIGHT + CLEARANCE };
    const box = this.#firstFree(places.map((place) => ({ ...place, ...size })));
    if (box) this.#taken.push(box);
    return box;
  }

  /** Returns the first of `places` at which a message without a label covers nothing. It reserves no space. */
  forDot(places: readonly Point[]): Point | undefined {
    return this.#firstFree(places.map((place) => ({ ...place, width: 10, height: 10 })));
  }

  #firstFree(boxes: readonly Box[]): Box | undefined {
    return boxes.find((one) => !this.#taken.some((other) => overlap(one, other)));
  }
}
