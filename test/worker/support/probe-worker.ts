import { DurableObject } from "cloudflare:workers";
import { runDeterministically } from "../../../shared/programs/deterministic-run.ts";
import { nextTurn } from "../../../shared/util/next-turn.ts";

/** Shows how the runtime treats code. `/OBJECT/PROBE` runs a probe in a Durable Object, and `/front/PROBE` in the Worker. */

const SLICES = 100;
let visits = 0;

const after = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

const readClocks = () => [Date.now(), Date.parse(new Date().toISOString()), performance.now()];

/**
 * Returns how far the clock advanced during sliced work, and whether a timer that was pending at its start has fired.
 * After `SLICES` slices, the work goes on until the timer fires or `maxSlices` is reached.
 */
async function slice(pause: () => Promise<unknown>, maxSlices = SLICES) {
  // Begin in a timer's callback, because the clock may advance before the first one runs.
  await after(0);
  const startedAt = Date.now();
  let hasFired = false;
  const timer = setTimeout(() => (hasFired = true), 5);
  for (let count = 0; count < (hasFired ? SLICES : maxSlices); count++) await pause();
  clearTimeout(timer);
  return { advancedMs: Date.now() - startedAt, hasFired };
}

const probes: Record<string, (query: URLSearchParams, env: Env) => unknown> = {
  zero: () => slice(() => after(0)),
  one: () => slice(() => after(1)),
  scheduler: () => slice(() => scheduler.wait(0)),
  global: () => slice(() => new Promise((resolve) => globalThis.setTimeout(resolve))),
  microtasks: () =>
    slice(async () => {
      await after(0);
      for (let count = 0; count < 1000; count++) await Promise.resolve();
    }),
  // A fast machine runs `SLICES` slices before the timer is due.
  io: () => slice(() => new Promise<void>(nextTurn), 100 * SLICES),
  burst: () => Promise.all(Array.from({ length: SLICES }, () => after(0))).then(({ length }) => length),
  handler: () => ({ inside: runDeterministically(null, readClocks), after: readClocks() }),
  visits: () => ++visits,
  async call(_, env) {
    const startedAt = Date.now();
    await env.PROBES.getByName("callee").fetch("http://probe/callee/visits");
    return Date.now() - startedAt;
  },
  fetch: async (query) => (await fetch(`http://127.0.0.1:${Number(query.get("port"))}`)).status,
};

interface Env {
  readonly PROBES: DurableObjectNamespace;
}

async function run(request: Request, env: Env): Promise<Response> {
  const { pathname, searchParams } = new URL(request.url);
  return Response.json(await probes[pathname.split("/")[2]!]!(searchParams, env));
}

export class Probe extends DurableObject<Env> {
  override fetch(request: Request): Promise<Response> {
    return run(request, this.env);
  }
}

export default {
  fetch(request: Request, env: Env): Promise<Response> {
    const name = new URL(request.url).pathname.split("/")[1]!;
    return name === "front" ? run(request, env) : env.PROBES.getByName(name).fetch(request);
  },
};
