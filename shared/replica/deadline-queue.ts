/** An item with a deadline. */
export interface Due {
  /** When the item is due, by the host's monotonic clock. */
  readonly deadline: number;
  /** The item's position in the heap, set by the queue; -1 while the item is not queued. */
  position: number;
}

/**
 * A priority queue by deadline. An item can be removed early, in logarithmic time: most requests are answered long
 * before their deadline, and must not stay in memory until then.
 */
export class DeadlineQueue<Item extends Due> {
  /** A binary heap: no item is due before the one at half its position. */
  readonly #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  /** The earliest deadline; Infinity when there is none. */
  get deadline(): number {
    return this.#items[0]?.deadline ?? Number.POSITIVE_INFINITY;
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#siftUp(item, this.#items.length - 1);
  }

  /** Removes the item, if it is in the queue. */
  remove(item: Item): void {
    const { position } = item;
    if (position < 0) return;
    item.position = -1;
    const last = this.#items.pop() as Item;
    if (last === item) return;
    this.#siftUp(last, position);
    this.#siftDown(last);
  }

  /** Removes and returns the earliest item that is due; undefined when none is. */
  takeDue(now: number): Item | undefined {
    const soonest = this.#items[0];
    if (soonest === undefined || soonest.deadline > now) return undefined;
    this.remove(soonest);
    return soonest;
  }

  /** Removes and returns all items. */
  takeAll(): Item[] {
    const items = this.#items.splice(0);
    for (const item of items) item.position = -1;
    return items;
  }

  /** Places `item` at heap position `from`, or higher up if its deadline is earlier than its parent's. */
  #siftUp(item: Item, from: number): void {
    let position = from;
    while (position > 0) {
      const above = (position - 1) >> 1;
      const parent = this.#items[above] as Item;
      if (parent.deadline <= item.deadline) break;
      this.#place(parent, position);
      position = above;
    }
    this.#place(item, position);
  }

  #siftDown(item: Item): void {
    let { position } = item;
    for (;;) {
      let below = 2 * position + 1;
      if (below >= this.#items.length) break;
      const right = this.#items[below + 1];
      if (right !== undefined && right.deadline < (this.#items[below] as Item).deadline) below++;
      const child = this.#items[below] as Item;
      if (child.deadline >= item.deadline) break;
      this.#place(child, position);
      position = below;
    }
    this.#place(item, position);
  }

  #place(item: Item, position: number): void {
    this.#items[position] = item;
    item.position = position;
  }
}
