import type { NumberedEvent } from "../../shared/health/observation.ts";
import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";

export const HISTORY_MS = 60_000;
/** If a node's next poll starts later than this after its last result, the time in between counts as not seen. */
const MAX_GAP_MS = 1500;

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

/** When a poll found a node up or down. */
export interface Sighting {
  /** By the browser's clock: when the node wrote its report, or when a silent node was last seen. */
  readonly time: number;
  /** What to add to a time of the node's clock to get the browser's. */
  readonly skew: number;
  /** False if the node was not seen just before. The page then cannot date the changes that it finds. */
  readonly isWatched: boolean;
  /** The node's state when it was last seen. */
  readonly last: NodeState;
}

interface Track {
  readonly changes: (NodeState & { readonly from: number })[];
  /** When the node was first polled. */
  readonly since: number;
  last: NodeState;
  /** When `last` was true, and when the page learned of it. */
  seenAt: number;
  learnedAt: number;
  skew?: number;
  /** The node's incarnation, and the number of its newest event that was seen. */
  run?: string | undefined;
  after?: number;
}

const UNSEEN: NodeState = { role: null, term: 0, isCutOff: false };
const DOWN: NodeState = { ...UNSEEN, role: "Down" };

/**
 * What the page has seen of each node, by the browser's clock. A node is seen while its polls follow each other and have a
 * result: a report, or a silence that is known to be the node's. Any other time is not seen, whatever the reason.
 */
export class SeenHistory {
  readonly #tracks = new Map<string, Track>();
  /** The newest estimate for any node. It is the first guess for another node, because often only the browser's clock is off. */
  #skew = 0;

  /** Records the start of a poll. Returns the query that asks for the events that were not seen yet. */
  takePoll(id: string, now: number): string {
    const track = this.#tracks.get(id) ?? newTrack(now);
    this.#tracks.set(id, track);
    if (now - track.learnedAt > MAX_GAP_MS) change(track, track.seenAt, UNSEEN);
    return `run=${track.run ?? ""}&after=${track.after ?? 0}`;
  }

  takeReport({ node, observed, state, term, raft }: ObserveReply, sentAt: number, now: number): Sighting {
    const track = this.#tracks.get(node)!;
    const { run, time: wroteAt = now, events = [], isCutOff = false } = observed ?? {};
    // The node wrote the report between `sentAt` and `now`. Change the estimate only as far as that requires, so that a slow
    // response is not taken for a skewed clock.
    const skew = Math.min(Math.max(track.skew ?? this.#skew, sentAt - wroteAt), now - wroteAt);
    const sighting = { ...sightingOf(track), time: wroteAt + skew, skew };
    if (sighting.isWatched) {
      // The node has restarted between two polls. A quiesced Durable Object has only been evicted.
      if (run !== track.run && !raft.quiet) change(track, track.seenAt, DOWN);
      for (const event of events) change(track, event.time + skew, stateAfter(event, track.changes.at(-1)!));
    }
    track.last = { role: state, term, isCutOff };
    change(track, sighting.time, track.last);
    const after = events.at(-1)?.number ?? (run === track.run ? track.after : 0);
    Object.assign(track, { run, after, skew, seenAt: sighting.time, learnedAt: now });
    this.#skew = skew;
    return sighting;
  }

  /** Records that a node is down. If it was watched, it counts as down from its last report. */
  takeSilence(id: string, now: number): Sighting {
    const track = this.#tracks.get(id)!;
    const sighting = sightingOf(track);
    change(track, sighting.isWatched ? track.seenAt : now, DOWN);
    Object.assign(track, { last: DOWN, seenAt: now, learnedAt: now });
    return sighting;
  }

  /** The node's states during the last minute. */
  phasesOf(id: string, now: number): (NodeState & Period)[] {
    const changes = this.#tracks.get(id)?.changes ?? [];
    return changes
      .map((one, at) => ({
        ...one,
        from: Math.max(one.from, now - HISTORY_MS),
        to: changes[at + 1]?.from ?? now,
      }))
      .filter(({ from, to }) => to >= from);
  }

  /**
   * The periods with and without a leader that is not cut off. `isLed` is null if no leader was seen, but a member of that
   * time was not seen either. `ids` are today's members.
   */
  leadership(ids: readonly string[], now: number): (Period & { isLed: boolean | null })[] {
    const phases = [...this.#tracks].flatMap(([id, { since, seenAt }]) =>
      this.phasesOf(id, now)
        .map((one) => ({
          ...one,
          from: Math.max(one.from, since),
          to: Math.min(one.to, ids.includes(id) ? now : seenAt),
        }))
        .filter(({ from, to }) => to > from),
    );
    const times = new Set([now - HISTORY_MS, ...phases.flatMap(({ from, to }) => [from, to])]);
    const periods: { from: number; to: number; isLed: boolean | null }[] = [];
    let from = now - HISTORY_MS;
    for (const to of [...times].sort((a, b) => a - b).slice(1)) {
      const current = phases.filter((phase) => phase.from <= from && to <= phase.to);
      const isSeen = current.length > 0 && current.every(({ role }) => role !== null);
      const isLed =
        current.some(({ role, isCutOff }) => role === "Leader" && !isCutOff) || (isSeen ? false : null);
      const last = periods.at(-1);
      if (last?.isLed === isLed) last.to = to;
      else periods.push({ from, to, isLed });
      from = to;
    }
    return periods;
  }
}

function newTrack(now: number): Track {
  return { changes: [{ ...UNSEEN, from: 0 }], since: now, last: UNSEEN, seenAt: now, learnedAt: now };
}

function sightingOf({ changes, seenAt, skew = 0, last }: Track): Sighting {
  return { time: seenAt, skew, isWatched: changes.at(-1)!.role !== null, last };
}

function change({ changes }: Track, time: number, { role, term, isCutOff }: NodeState): void {
  const last = changes.at(-1)!;
  if (last.role === role && last.term === term && last.isCutOff === isCutOff) return;
  changes.push({ role, term, isCutOff, from: Math.max(time, last.from) });
  while (changes.length > 1 && changes[1]!.from < time - HISTORY_MS) changes.shift();
}

function stateAfter(event: NumberedEvent, last: NodeState): NodeState {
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
      return last;
  }
}
