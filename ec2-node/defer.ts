import { setImmediate } from "node:timers";

/** Captured once, because a test's fake timers replace both the global and the module's export. */
const realSetImmediate = setImmediate;

/** Runs `task` after pending I/O. It ignores fake timers, so that an embedded node still serves in a test that uses them. */
export function defer(task: () => void): void {
  realSetImmediate(task);
}
