import type { ObjectCallDepth } from "./call-depth.ts";

/**
 * Tells a group's handle which object calls it. The Worker and all objects of an isolate share the handles, so only the
 * asynchronous context can tell them apart.
 */

interface CallerStorage {
  run<Result>(caller: ObjectCallDepth, work: () => Result): Result;
  getStore(): ObjectCallDepth | undefined;
}

interface NodeGlobals {
  readonly process?: {
    getBuiltinModule?(name: string): { AsyncLocalStorage: new () => CallerStorage } | undefined;
  };
}

let callers: CallerStorage | undefined;

/** Runs `work`, whose calls to groups then carry the depth of `caller`. */
export function runAsCaller<Result>(caller: ObjectCallDepth, work: () => Result): Result {
  // With an import, a Worker without Node.js compatibility would not start.
  const hooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");
  callers ??= hooks && new hooks.AsyncLocalStorage();
  return callers === undefined ? work() : callers.run(caller, work);
}

/** Makes a call within the limit of depth. `depth` is undefined for a call of the Worker. */
export function callWithDepth<Result>(call: (depth: number | undefined) => Promise<Result>): Promise<Result> {
  const caller = callers?.getStore();
  return caller === undefined ? call(undefined) : caller.withinDepthLimit(() => call(caller.next));
}
