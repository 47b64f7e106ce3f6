import { crc32c } from "../../storage/crc32c.ts";
import { CALL_MARK } from "../../storage/entry.ts";
import { rowChecksum } from "../../storage/entry-row.ts";
import type { DedupRow } from "./applied-calls.ts";

const utf8 = new TextEncoder();

/**
 * The checksum of the table `sessions`: the `rowChecksum` of all rows' columns, in the order of the rows' names. A busy node
 * has thousands of rows and needs the checksum at each flush, so the rows are kept sorted and serialized.
 */
export class TableChecksum {
  readonly #names: string[] = [];
  /** The `digestOf` each row, in the order of `#names`. */
  readonly #digests: string[] = [];

  get value(): number {
    return crc32c(utf8.encode(`[${this.#digests.join(",")}]`));
  }

  /** Whether the checksum covers this row, with this content. */
  covers(row: DedupRow): boolean {
    return this.#digests[this.#positionOf(row.node)] === digestOf(row);
  }

  set(row: DedupRow): void {
    const at = this.#positionOf(row.node);
    const replaced = this.#names[at] === row.node ? 1 : 0;
    this.#names.splice(at, replaced, row.node);
    this.#digests.splice(at, replaced, digestOf(row));
  }

  delete(name: string): void {
    const at = this.#positionOf(name);
    if (this.#names[at] !== name) return;
    this.#names.splice(at, 1);
    this.#digests.splice(at, 1);
  }

  /** The position of the first name that is not below `name`. */
  #positionOf(name: string): number {
    let low = 0;
    for (let high = this.#names.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#names[middle]! < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Returns a row's columns as JSON, without brackets. A row of calls is long, so its own checksum replaces its content. */
function digestOf({ node, boot, applied }: DedupRow): string {
  const content = node.startsWith(CALL_MARK) ? String(rowChecksum(applied)) : applied;
  return JSON.stringify([node, boot, content]).slice(1, -1);
}
