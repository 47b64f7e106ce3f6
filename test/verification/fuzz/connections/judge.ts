import type { Plan } from "./plan.ts";
import type { Played } from "./play.ts";

/** Returns what is wrong with a connection's responses, or null. `stored` has the keys that the node holds afterwards. */
export function problemOf(plan: Plan, played: Played, stored: ReadonlySet<string>): string | null {
  if (played.hasStalled) return "the node neither answered every request nor closed the connection";
  for (const [at, { status, body, isLast }] of played.responses.entries()) {
    const sent = plan.requests[at]!;
    const which = `request ${at + 1}`;
    if (Number.isNaN(status)) return `${which} got bytes that are not a response`;
    if (status === 500) return `${which} got 500: ${body}`;
    if (status === 101 && sent.upgrade === undefined) return `${which} got another request's upgrade`;
    if (status === 200 && sent.body !== undefined && body !== sent.body)
      return `${which} got another request's response: ${body.slice(0, 80)}`;
    if (sent.writes !== undefined && status < 500 && stored.has(sent.writes) !== (status === 200))
      return `${which} got ${status}, but its key ${status === 200 ? "is missing" : "was stored"}`;
    const endsHttp = status === 101 || (isLast && sent.upgrade !== undefined);
    if (
      endsHttp &&
      plan.requests.slice(at + 1).some(({ writes }) => writes !== undefined && stored.has(writes))
    )
      return `a write behind the upgrade in ${which} was executed`;
  }
  return null;
}
