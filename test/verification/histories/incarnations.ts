import type { TestNode } from "../../support/process/test-node.ts";

/** Tracks which incarnation of a node answered a call. The checker needs that for `?stale` reads. */
export class Incarnations {
  readonly #incarnations = new Map<TestNode, number>();
  /** For each node, the number of active faults that may end its incarnation. */
  readonly #ending = new Map<TestNode, number>();
  #alone = 0;

  /** Counts from 1. While the node may be ending, its incarnation is unknown and each call gets a number of its own. */
  of(node: TestNode): number {
    return (this.#ending.get(node) ?? 0) > 0 ? this.alone() : (this.#incarnations.get(node) ?? 1);
  }

  /** A unique number for a call that either of two incarnations may have answered. It is compared with no other. */
  alone(): number {
    return --this.#alone;
  }

  /** From here on the node may end at any moment. */
  ending(node: TestNode): void {
    this.#ending.set(node, (this.#ending.get(node) ?? 0) + 1);
  }

  /** Records that a new incarnation has started, and that the fault that ended the previous incarnation is over. */
  begun(node: TestNode): void {
    this.#incarnations.set(node, (this.#incarnations.get(node) ?? 1) + 1);
    this.#ending.set(node, Math.max(0, (this.#ending.get(node) ?? 0) - 1));
  }
}
