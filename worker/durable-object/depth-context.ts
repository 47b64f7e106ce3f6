import type { DepthTracker } from "./request-depth.ts";

/**
 * Tells a group's handle which Durable Object is calling it. The Worker and all Durable Objects of an isolate share the
 * handles, so only the asynchronous context can tell them apart.
 */

interface DepthStorage {
  run<Result>(tracker: DepthTracker, work: () => Result): Result;
  getStore(): DepthTracker | undefined;
}

interface NodeGlobals {
  readonly process?: {
    getBuiltinModule?(name: string): { AsyncLocalStorage: new () => DepthStorage } | undefined;
  };
}

let trackers: DepthStorage | undefined;

/** Runs `work`, whose calls to groups then carry the depth of `tracker`. */
export function runWithDepth<Result>(tracker: DepthTracker, work: () => Result): Result {
  // Load the module dynamically: with an import, a Worker without Node.js compatibility would not start.
  const hooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");
  trackers ??= hooks && new hooks.AsyncLocalStorage();
  return trackers === undefined ? work() : trackers.run(tracker, work);
}

/** Sends an RPC without exceeding the depth limit. `depth` is undefined if the caller is the Worker. */
export function sendWithDepth<Result>(send: (depth: number | undefined) => Promise<Result>): Promise<Result> {
  const tracker = trackers?.getStore();
  return tracker === undefined ? send(undefined) : tracker.withinDepthLimit(() => send(tracker.next));
}
