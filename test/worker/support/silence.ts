import type { ObjectClass } from "./object-events.ts";
import { observed } from "./object-events.ts";

/**
 * Makes the calls to and from a Durable Object hang, from `/silence/NAME` until `/resume/NAME`. They then arrive late. The
 * Worker and its Durable Objects must share an isolate.
 */

const silent = new Set<string>();

/** Handles the two routes. Returns null for any other request. */
export function silenceRoute({ url }: Request): Response | null {
  const [, action, name] = /^\/(silence|resume)\/(.+)$/.exec(new URL(url).pathname) ?? [];
  if (name === undefined) return null;
  if (action === "silence") silent.add(name);
  else silent.delete(name);
  return new Response("done");
}

export function silenceable<Class extends ObjectClass>(Plain: Class): Class {
  return observed(Plain, ({ id: { name = "" } }) => ({
    construct: (work) => work(),
    async method(method, args, work) {
      if (method === "alarm") return await work(args);
      // The last argument of `exchange` is the sender's id.
      const sender = method === "exchange" ? name.replace(/^[^/]+/, String(args.at(-1))) : name;
      const isCut = () => silent.has(name) || silent.has(sender);
      const kept = method === "fetch" && isCut() ? [await detached(args[0] as Request)] : args;
      while (isCut()) await scheduler.wait(100);
      const result = await work(kept);
      while (isCut()) await scheduler.wait(100);
      return result;
    },
  }));
}

/** Copies a request, so that it can still be executed after the Worker has abandoned it. */
export async function detached(request: Request): Promise<Request> {
  const { url, method, headers } = request;
  return new Request(url, { method, headers, body: method === "GET" ? null : await request.arrayBuffer() });
}
