import type { Product } from "../virtual/product.ts";
import type { Meter } from "../virtual/storage.ts";

/** An ordinary program, together with the cluster that it runs on. */
export interface Program {
  readonly name: string;
  /** Starts a new cluster and stores the program's initial data. This part is not measured. */
  prepare(product: Product): Promise<Prepared>;
}

export interface Prepared {
  readonly meter: Meter;
  /** Runs the program, and waits for the writes that the nodes have deferred. Throws if a result is wrong. */
  run(): Promise<Waits>;
}

/** In virtual time. */
export interface Waits {
  /** How long the program waited for the cluster. */
  readonly timeMs: number;
  /** The slowest call of a second program, if one runs. */
  readonly neighborMs?: number;
  /** How long a timer kept any Durable Object awake. Cloudflare bills that time. */
  readonly awakeMs?: number;
}

/** Calls `task` with the numbers from 0 to `count` - 1, from `width` parallel loops. */
export async function inParallel(
  count: number,
  width: number,
  task: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: width }, loop));
}
