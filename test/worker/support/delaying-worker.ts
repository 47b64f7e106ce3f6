import { delayCalls } from "./object-calls.ts";

interface Handler {
  fetch(request: Request, ...rest: unknown[]): Response | Promise<Response>;
}

/** Adds the route `/_delay/MS` to a Worker. It sets the round-trip time between Durable Objects. */
export function withDelayRoute(worker: Handler): Handler {
  return {
    ...worker,
    fetch(request, ...rest) {
      const ms = /^https?:\/\/[^/]+\/_delay\/(\d+)$/.exec(request.url)?.[1];
      if (ms === undefined) return worker.fetch(request, ...rest);
      delayCalls(Number(ms));
      return new Response(null, { status: 204 });
    },
  };
}
