import type { SqlStorage } from "./port.ts";

/** How often a `KeyValueStore` was opened on each database. It shows whether a user's state machine wraps one. */
export const storeOpenings: WeakMap<SqlStorage, number> = new WeakMap();
