import { SILENCE_MS } from "../../../shared/groups/defaults.ts";
import type { HandleRequest } from "../../../shared/groups/member-rpc.ts";
import { CALL_HEADER } from "../../../worker/http/headers.ts";
import worker, { RaftGroup as PlainRaftGroup } from "../../../worker/main.ts";
import { observed } from "./object-events.ts";
import { detached, silenceable, silenceRoute } from "./silence.ts";

/**
 * The Worker, with group members whose responses are lost or late, so that the Worker retries. This affects deletions, and
 * requests with the header `x-test-unreliable`. `/down/A/NAME` makes all requests to that member throw, until `/up/A/NAME`.
 * `/faults` returns the counts of these faults. The Worker and its Durable Objects share an isolate under Miniflare.
 */

export { RaftObject } from "../../../worker/main.ts";

const LATE_MS = SILENCE_MS + 200;
/**
 * Each fault hits every Nth attempt, counted over all members. The numbers are primes, so that the three faults seldom
 * coincide.
 */
const LOST_EVERY = 11;
const LATE_ANSWER_EVERY = 149;
const LATE_REQUEST_EVERY = 151;

const faults = { lostAnswers: 0, lateAnswers: 0, lateRequests: 0, repeatedWrites: 0, restarts: 0 };
const down = new Set<string>();
const started = new Set<string>();
const idempotencyKeys = new Set<string>();
let attempts = 0;

export const RaftGroup = observed(silenceable(PlainRaftGroup), (ctx) => {
  const name = ctx.id.name ?? "";
  const endIfDown = () => {
    if (down.has(name)) ctx.abort("this place is down");
  };
  endIfDown();
  if (started.has(name)) faults.restarts++;
  started.add(name);
  return {
    construct: (work) => work(),
    method(method, args, work) {
      endIfDown();
      if (method === "raftAsk") {
        const asked = args[0] as HandleRequest;
        return unreliably("call" in asked ? asked.call.id : null, () => work(args));
      }
      const request = args[0] as Request;
      if (method !== "fetch" || !request.headers.has("x-test-unreliable")) return work(args);
      return detached(request).then((own) => unreliably(request.headers.get(CALL_HEADER), () => work([own])));
    },
  };
});

async function unreliably(idempotencyKey: string | null, work: () => unknown): Promise<unknown> {
  const attempt = ++attempts;
  if (attempt % LATE_REQUEST_EVERY === 0) {
    faults.lateRequests++;
    await scheduler.wait(LATE_MS);
  }
  if (idempotencyKey !== null && idempotencyKeys.has(idempotencyKey)) faults.repeatedWrites++;
  if (idempotencyKey !== null) idempotencyKeys.add(idempotencyKey);
  const answer = await work();
  if (attempt % LOST_EVERY === 0) {
    faults.lostAnswers++;
    throw new Error("Network connection lost.");
  }
  if (attempt % LATE_ANSWER_EVERY === 0) {
    faults.lateAnswers++;
    await scheduler.wait(LATE_MS);
  }
  return answer;
}

export default {
  async fetch(request: Request, env: object): Promise<Response> {
    const [, action, name = ""] = /^\/(down|up|faults)\/?(.*)$/.exec(new URL(request.url).pathname) ?? [];
    if (action === undefined) return silenceRoute(request) ?? (await worker.fetch(request, env));
    if (action === "down") down.add(name);
    if (action === "up") down.delete(name);
    // Forget the member, so that its next start is not counted as a restart after an eviction.
    started.delete(name);
    return Response.json(faults);
  },
};
