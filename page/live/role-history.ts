import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";
import type { NumberedEvent } from "../../shared/node/observe/recent-events.ts";
import { corrected } from "./story.ts";

export const HISTORY_MS = 60_000;
/** After a longer pause between polls, as in a hidden tab, only a node's own events can tell what happened meanwhile. */
const MAX_PAUSE_MS = 5000;

interface NodeState {
  /** Leader, Candidate, Follower or Down. Null if the page did not see the node. */
  readonly role: string | null;
  readonly term: number;
  readonly isCutOff: boolean;
}

export interface Period {
  readonly from: number;
  readonly to: number;
}

type Change = NodeState & { readonly from: number };

const UNSEEN: NodeState = { role: null, term: 0, isCutOff: false };
const DOWN: NodeState = { ...UNSEEN, role: "Down" };

/** Each node's roles during the last minute, by the browser's clock. Events give the exact times, and polls fill the gaps. */
export class RoleHistory {
  readonly #nodes = new Map<string, { changes: Change[]; seenAt: number }>();

  /** `before` is the same node's previous report. */
  takeReport(before: ObserveReply | null, report: ObserveReply, now: number): void {
    const { node: id, observed, state, term, raft } = report;
    const { changes, seenAt } = this.#nodeOf(id, now);
    const isSameRun = observed !== undefined && before?.observed?.run === observed.run;
    const isPaused = now - seenAt > MAX_PAUSE_MS;
    if (isPaused && (!isSameRun || changes.at(-1)?.role === "Down")) this.#change(id, seenAt, UNSEEN);
    // The node has restarted between two polls. A quiesced Durable Object has only been evicted.
    else if (before?.observed && !isSameRun && !raft.quiet) this.#change(id, seenAt, DOWN);
    for (const event of observed?.events ?? []) {
      const next = stateAfter(event, changes.at(-1) ?? UNSEEN);
      if (next !== null) this.#change(id, Math.min(now, corrected(event.time, now - observed!.time)), next);
    }
    this.#change(id, now, { role: state, term, isCutOff: observed?.isCutOff === true });
    this.#nodeOf(id, now).seenAt = now;
  }

  /** Records a poll without a response. The node counts as down from its last response, like in the list of events. */
  takeSilence(id: string, now: number): void {
    const node = this.#nodeOf(id, now);
    const isPaused = now - node.seenAt > MAX_PAUSE_MS;
    if (isPaused) this.#change(id, node.seenAt, UNSEEN);
    this.#change(id, isPaused ? now : node.seenAt, DOWN);
    node.seenAt = now;
  }

  /** The periods of the last minute in which the node's role is known. */
  phasesOf(id: string, now: number): (NodeState & Period)[] {
    const { changes, seenAt } = this.#nodeOf(id, now);
    const end = now - seenAt > MAX_PAUSE_MS ? seenAt : now;
    return changes
      .map((one, at) => ({
        ...one,
        from: Math.max(one.from, now - HISTORY_MS),
        to: changes[at + 1]?.from ?? end,
      }))
      .filter(({ role, from, to }) => role !== null && to >= from);
  }

  /** The periods with and without a leader that is not cut off. A lack of one counts only while every node's role is known. */
  leadership(ids: readonly string[], now: number): (Period & { isLed: boolean })[] {
    const phases = ids.flatMap((id) => this.phasesOf(id, now));
    const times = [...new Set(phases.flatMap(({ from, to }) => [from, to]))].sort((a, b) => a - b);
    const periods: { from: number; to: number; isLed: boolean }[] = [];
    for (const [at, to] of times.slice(1).entries()) {
      const from = times[at]!;
      const current = phases.filter((phase) => phase.from <= from && to <= phase.to);
      const isLed = current.some(({ role, isCutOff }) => role === "Leader" && !isCutOff);
      if (!isLed && current.length < ids.length) continue;
      const last = periods.at(-1);
      if (last?.to === from && last.isLed === isLed) last.to = to;
      else periods.push({ from, to, isLed });
    }
    return periods;
  }

  #nodeOf(id: string, now: number): { changes: Change[]; seenAt: number } {
    if (!this.#nodes.has(id)) this.#nodes.set(id, { changes: [], seenAt: now });
    return this.#nodes.get(id)!;
  }

  #change(id: string, time: number, { role, term, isCutOff }: NodeState): void {
    const { changes } = this.#nodeOf(id, time);
    const last = changes.at(-1);
    if (last?.role === role && last.term === term && last.isCutOff === isCutOff) return;
    changes.push({ role, term, isCutOff, from: Math.max(time, last?.from ?? time) });
    while (changes.length > 1 && changes[1]!.from < time - HISTORY_MS) changes.shift();
  }
}

/** Returns null if the event says nothing about the node's role. */
function stateAfter(event: NumberedEvent, last: NodeState): NodeState | null {
  switch (event.type) {
    case "candidate":
      return { ...last, role: "Candidate", term: event.term };
    case "leader":
      return { ...last, role: "Leader", term: event.term };
    case "follows":
    case "stepped-down":
    case "vote-granted":
      return { ...last, role: "Follower", term: event.term };
    case "links":
      return { ...last, isCutOff: event.isCutOff };
    default:
      return null;
  }
}
