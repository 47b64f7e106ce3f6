import { defaultLimits } from "../../shared/raft/core.ts";
import { Raft } from "../../shared/raft/raft.ts";
import type {
  Configuration,
  Entry,
  HardState,
  Message,
  OutgoingMessage,
  RaftEvent,
  RaftTrace,
  StepResult,
} from "../../shared/raft/types.ts";

/** The timings are slower than on a LAN, so that the user can see messages in flight. */
export const TIMINGS = { heartbeatMs: 150, electionTimeoutMinMs: 450, electionTimeoutMaxMs: 900 } as const;

export interface SimNodeEvents {
  send(message: Message): void;
  /** Called for each trace event of the Raft instance. `dropped` holds the entries that were just truncated from the log. */
  traced(node: SimNode, trace: RaftTrace, dropped: readonly Entry[]): void;
}

/** A simulated node: the production Raft core with an instant disk. All times are simulated, in whole milliseconds. */
export class SimNode {
  readonly id: string;
  /** The node's Raft instance, or null while the node is down. */
  raft: Raft | null = null;
  isCutOff = false;
  /** The node's side of a partition. */
  group = 0;
  /** The log on the simulated disk. The entry with index n is at position n - 1. */
  entries: Entry[] = [];
  hardState: HardState = { term: 0, votedFor: null };
  commitIndex = 0;
  deadline = Number.POSITIVE_INFINITY;
  /** When `deadline` was set. */
  waitsSince = 0;
  maxMessageEntries: number = defaultLimits.maxMessageEntries;
  readonly #events: SimNodeEvents;
  /** The node's clock is ahead by this much. A scenario uses that to make a timeout expire. */
  #aheadMs = 0;

  constructor(id: string, events: SimNodeEvents) {
    this.id = id;
    this.#events = events;
  }

  /** Starts the node from its disk. `initialMembers` is the initial configuration, used if the log has none. */
  start(now: number, seed: number, initialMembers: Configuration | null): void {
    const { id, entries, hardState, commitIndex, maxMessageEntries } = this;
    const settings = {
      ...defaultLimits,
      ...TIMINGS,
      // Wait for an election timeout even in the first election, so that the user sees the timers.
      waitsToFound: true,
      id,
      storeId: id,
      electionPriority: "normal",
      maxMessageEntries,
    } as const;
    const runs = entries
      .filter(({ term }, at) => term !== entries[at - 1]?.term)
      .map(({ term, index }) => ({ term, first: index }));
    const configurations = entries.flatMap(({ index, configuration }) =>
      configuration ? { index, configuration } : [],
    );
    const restored = { hardState, runs, lastIndex: entries.length, configurations, commitIndex };
    this.raft = Raft.restore(settings, restored, seed, now + this.#aheadMs);
    const configuration = configurations.length === 0 ? initialMembers : null;
    this.step({ type: "discovered", configuration }, now);
  }

  reaches(other: SimNode): boolean {
    return other === this || (!this.isCutOff && !other.isCutOff && this.group === other.group);
  }

  crash(): void {
    this.raft = null;
    this.deadline = Number.POSITIVE_INFINITY;
  }

  /** Makes the node's election timeout expire now. */
  timeOut(now: number): void {
    // If the deadline passed long ago, send two `deadline` events. Raft takes a very late timer as a sign that the process
    // was paused, and postpones its deadline once. Only the second event starts the election.
    const steps = now - this.deadline > TIMINGS.heartbeatMs ? 2 : 1;
    for (let step = 0; step < steps; step++) {
      this.#aheadMs += Math.max(0, this.deadline - now);
      this.step({ type: "deadline" }, now);
    }
  }

  /** Passes an event to the Raft instance, and performs the resulting writes and sends. Returns null if the node is down. */
  step(event: RaftEvent, now: number): StepResult | null {
    const { raft } = this;
    if (raft === null) return null;
    const result = raft.step(event, now + this.#aheadMs);
    const { persist, send, sendAfter, commit, trace, deadline } = raft.takeWork();
    const first = persist?.entries[0]?.index;
    const dropped =
      first === undefined
        ? []
        : this.entries.splice(first - 1, Number.POSITIVE_INFINITY, ...persist!.entries);
    this.hardState = persist?.hardState ?? this.hardState;
    this.commitIndex = Math.max(this.commitIndex, commit?.last ?? 0);
    const due = Math.ceil(deadline) - this.#aheadMs;
    if (due !== this.deadline) [this.deadline, this.waitsSince] = [due, now];
    for (const one of trace) this.#events.traced(this, one, dropped);
    for (const message of [...send, ...sendAfter]) this.#events.send(this.#withEntries(message));
    if (persist !== null) this.step({ type: "persisted", number: persist.number }, now);
    return result;
  }

  #withEntries(message: OutgoingMessage): Message {
    if (message.type !== "AppendEntries") return message;
    const { range, upTo: _upTo, maxBytes: _maxBytes, ...header } = message;
    return { ...header, entries: this.entries.slice(range.first - 1, range.last) };
  }
}
