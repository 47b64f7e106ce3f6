import timers from "node:timers";

type Schedule = (task: () => void) => unknown;

const atImport = { setImmediate: timers.setImmediate, nextTick: process.nextTick };

/** Runs `task` after pending I/O. It ignores fake timers, so that an embedded node still serves in a test that uses them. */
export function defer(task: () => void): void {
  despiteFakes(atImport.setImmediate, timers.setImmediate, task);
}

/** If a microtask calls this, `task` runs after all microtasks, and so after every call that this turn has resumed. */
export function afterMicrotasks(task: () => void): void {
  despiteFakes(atImport.nextTick, process.nextTick, task);
}

/** A test's fake timers may have been installed before the import or after it, so either function may be the real one. */
function despiteFakes(earlier: Schedule, current: Schedule, task: () => void): void {
  if (earlier === current) {
    current(task);
    return;
  }
  let hasRun = false;
  const runOnce = (): void => {
    if (hasRun) return;
    hasRun = true;
    task();
  };
  earlier(runOnce);
  current(runOnce);
}
