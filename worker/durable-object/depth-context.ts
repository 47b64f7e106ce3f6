import type { DepthTracker } from "./request-depth.ts";

/**
 * An AsyncLocalStorage that holds the `DepthTracker` of the Durable Object whose `alarm` callback is running. A group's
 * handle needs the tracker to respect Cloudflare's limit on nested requests. The handle cannot store it, because the Worker
 * and all Durable Objects of an isolate share the same handles.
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

/** Runs `work` in a context in which requests to groups take their nesting depth from `tracker`. */
export function runWithDepth<Result>(tracker: DepthTracker, work: () => Result): Result {
  // Load the module dynamically: with an import, a Worker without Node.js compatibility would not start.
  const hooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");
  trackers ??= hooks && new hooks.AsyncLocalStorage();
  return trackers === undefined ? work() : trackers.run(tracker, work);
}

/**
 * Sends an RPC without exceeding Cloudflare's limit on nested requests. `depth` is undefined if the caller is the routing
 * Worker and not a Durable Object.
 */
export function sendWithDepth<Result>(send: (depth: number | undefined) => Promise<Result>): Promise<Result> {
  const tracker = trackers?.getStore();
  return tracker === undefined ? send(undefined) : tracker.withinDepthLimit(() => send(tracker.next));
}
