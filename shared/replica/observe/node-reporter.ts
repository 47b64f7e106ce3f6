import type { NodeId, RaftTrace, Term } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { isListed } from "../../storage/entry.ts";
import { plural } from "../../text/plural.ts";
import type { Clock } from "../ports.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";
import type { EntryCounter, EntryStep, NodeEventSink, NodeTrace } from "./events.ts";
import { RecentEvents } from "./recent-events.ts";
import { SyncTimes } from "./sync-times.ts";

/** Reports what happens at the node to the event sink, and counts it. Costs next to nothing without a sink. */
export class NodeReporter {
  readonly counters = { elections: 0, commands: 0, reads: 0, messages: 0, truncations: 0 };
  readonly recent = new RecentEvents();
  readonly syncTimes = new SyncTimes();
  readonly #sink: NodeEventSink | undefined;
  readonly #counter: EntryCounter | undefined;
  readonly #clock: Clock;
  readonly #stateMachine: StateMachine;
  #turnAt: number | null = null;
  /** The newest leader that this node followed. */
  #leader: NodeId | null = null;

  constructor(
    to: { readonly onEvent?: NodeEventSink | undefined; readonly countEntries?: EntryCounter | undefined },
    clock: Clock,
    stateMachine: StateMachine,
  ) {
    this.#sink = to.onEvent;
    this.#counter = to.countEntries;
    this.#clock = clock;
    this.#stateMachine = stateMachine;
  }

  /** Events until `turnEnds` get the time `now`, so a turn that applies thousands of entries reads the clock once. */
  turnBegins(now: number): void {
    this.#turnAt = now;
  }

  turnEnds(): void {
    this.#turnAt = null;
  }

  report(trace: NodeTrace | RaftTrace): void {
    if (trace.type === "follows") this.#leader = trace.leader;
    if (trace.type === "truncated") this.counters.truncations++;
    if (trace.type === "candidate") {
      this.counters.elections++;
      const { cause } = trace;
      if (cause !== "timeout") this.report({ type: "candidacy-cause", cause, leader: this.#leader });
    }
    const event = { now: this.#now(), trace };
    this.recent.add(event);
    this.#sink?.(event);
  }

  #now(): number {
    return this.#turnAt ?? this.#clock.now();
  }

  /**
   * Passes the commands to the bulk counter. Returns true if no individual events are needed, because the commands were
   * counted or there is no event sink.
   */
  #countInBulk(step: EntryStep, count: number, commandIndex: number, leader: boolean): boolean {
    if (count === 0) return true;
    const isCounted = this.#counter?.(step, count, commandIndex, leader, this.#now()) ?? false;
    return isCounted || !this.#sink;
  }

  /**
   * Reports the appended commands that are still in the log after a loop turn. Commands that were appended and truncated in
   * the same turn appear only in Raft's own events. `leaderTerm` is the current term if this node is the leader, otherwise
   * null.
   */
  appended(entries: readonly LogEntry[], leaderTerm: number | null): void {
    let count = 0;
    let last: LogEntry | undefined;
    for (const entry of entries) {
      if (!isListed(entry)) continue;
      count++;
      last = entry;
    }
    if (last === undefined) return;
    if (this.#countInBulk("appended", count, last.ordinal, last.term === leaderTerm)) return;
    for (const entry of entries) {
      if (!isListed(entry)) continue;
      this.report(new EntryAppended(entry, this.#stateMachine, entry.term === leaderTerm));
    }
  }

  /** Reports the commit of `count` commands, ending at `ordinal`. `entries` returns the entries that contain them. */
  committed(
    { count, ordinal }: { readonly count: number; readonly ordinal: number },
    leader: boolean,
    entries: () => Iterable<LogEntry>,
  ): void {
    if (this.#countInBulk("committed", count, ordinal, leader)) return;
    for (const entry of entries()) {
      const { ordinal, index } = entry;
      if (isListed(entry)) this.report({ type: "entry-committed", leader, ordinal, index });
    }
  }

  applied(entry: LogEntry): void {
    if (!isListed(entry) || this.#countInBulk("applied", 1, entry.ordinal, false)) return;
    this.report(new EntryApplied(entry, this.#stateMachine));
  }

  describe({ data }: LogEntry): string {
    return this.#stateMachine.describe(data.schema, data.bytes);
  }
}

/** An event about one command. The command's text is built lazily, because under load hardly any of these texts is read. */
export abstract class EntryEvent {
  readonly ordinal: number;
  readonly #entry: LogEntry;
  readonly #stateMachine: StateMachine;

  constructor(entry: LogEntry, stateMachine: StateMachine) {
    this.ordinal = entry.ordinal;
    this.#entry = entry;
    this.#stateMachine = stateMachine;
  }

  get cmd(): string {
    const { schema, bytes } = this.#entry.data;
    return this.#stateMachine.describe(schema, bytes);
  }

  /** Replaces `cmd` in a log line's text. JSON has only `cmd`. */
  get summary(): string | null {
    const { schema, bytes } = this.#entry.data;
    return this.#stateMachine.describeForLog?.(schema, bytes) ?? null;
  }

  /** Returns a copy of the event whose `cmd` shows no value. A state machine's own `describe` may show anything. */
  withoutValues<Event>(this: Event & EntryEvent): Event {
    const { schema, bytes } = this.#entry.data;
    const cmd = this.#stateMachine.describeWithoutValues?.(schema, bytes);
    return { ...this, cmd: cmd ?? `SCHEMA ${schema} (${plural(bytes.length, "byte")})` };
  }
}

class EntryAppended extends EntryEvent {
  readonly type = "entry-appended";
  readonly leader: boolean;
  readonly term: Term;

  constructor(entry: LogEntry, stateMachine: StateMachine, leader: boolean) {
    super(entry, stateMachine);
    this.leader = leader;
    this.term = entry.term;
  }
}

class EntryApplied extends EntryEvent {
  readonly type = "entry-applied";
}
