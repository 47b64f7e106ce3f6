import { SEE_THE_LOG } from "../../protocol/program-failure.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Clock } from "../ports.ts";
import type { NodeEvent } from "./events.ts";

type RecentTrace = NodeEvent["trace"];

const MAX_EVENTS = 300;

/**
 * Event types that are not kept. They occur with every command, or repeatedly during a fault, and would displace all other
 * events.
 */
const FREQUENT: ReadonlySet<RecentTrace["type"]> = new Set([
  "appended",
  "committed",
  "entry-appended",
  "entry-committed",
  "entry-applied",
  "pre-candidate",
  "late-wake",
  "no-majority",
  "refused",
]);

/** The newest events of a node, for a page that is opened after they happened. */
export class RecentEvents {
  /** The other nodes that voted for this node in its latest election. */
  voters: readonly NodeId[] = [];
  readonly #events: NodeEvent[] = [];
  #count = 0;

  add(event: NodeEvent): void {
    const { trace } = event;
    if (FREQUENT.has(trace.type) || ("preVote" in trace && trace.preVote)) return;
    if (trace.type === "candidate") this.voters = [];
    if (trace.type === "vote-received") this.voters = [...this.voters, trace.from];
    this.#count++;
    if (this.#events.push({ ...event, trace: withoutException(trace) }) > MAX_EVENTS) this.#events.shift();
  }

  /** Returns the events with a number above `after`, oldest first. */
  after(after: number, clock: Clock): (RecentTrace & { readonly number: number; readonly time: number })[] {
    const wanted = this.#events.slice(Math.max(0, this.#events.length - (this.#count - after)));
    const offset = clock.wallTime() - clock.now();
    return wanted.map(({ now, trace }, at) => ({
      ...trace,
      number: this.#count - wanted.length + at + 1,
      time: Math.round(now + offset),
    }));
  }
}

/** Remote callers read these events, so they must not quote a program's exception. */
function withoutException(trace: RecentTrace): RecentTrace {
  if (trace.type === "program-failed") return { ...trace, error: SEE_THE_LOG };
  return trace.type === "state-not-stored" ? { ...trace, reason: SEE_THE_LOG } : trace;
}
