import type { TestNode } from "../../support/process/test-node.ts";

/** Which run of a node, from its start to its end, a call was answered by. The judge asks it of `?stale` reads. */
export class Incarnations {
  readonly #incarnations = new Map<TestNode, number>();
  /** How many ends of each are under way. */
  readonly #ending = new Map<TestNode, number>();
  #alone = 0;

  /** Counts from 1. While the node may be ending, its run is unknown and each call gets a number of its own. */
  of(node: TestNode): number {
    return (this.#ending.get(node) ?? 0) > 0 ? this.alone() : (this.#incarnations.get(node) ?? 1);
  }

  /** The run of a call that may have been answered by one or by the next: nothing is asked of it. */
  alone(): number {
    return --this.#alone;
  }

  /** From here on the node may end at any moment. */
  ending(node: TestNode): void {
    this.#ending.set(node, (this.#ending.get(node) ?? 0) + 1);
  }

  /** Another run has certainly begun, and what ended the one before is over. */
  begun(node: TestNode): void {
    this.#incarnations.set(node, (this.#incarnations.get(node) ?? 1) + 1);
    this.#ending.set(node, Math.max(0, (this.#ending.get(node) ?? 0) - 1));
  }
}
