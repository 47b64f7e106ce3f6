import type { AwaitedPeer, EntryStep, NodeEvent } from "../../replica/observe/events.ts";
import { EntryEvent } from "../../replica/observe/node-reporter.ts";
import { plural } from "../../text/plural.ts";
import { printable } from "../../text/printable.ts";
import type { EntryCounts } from "./entry-rate.ts";
import { EntryRate } from "./entry-rate.ts";
import { LateWakes } from "./late-wakes.ts";
import { isDetail, logText, shorten } from "./log-text.ts";
import { RefusalFilter } from "./refusal-filter.ts";

export interface LogLinesOptions {
  readonly id: string;
  /** `json` writes the same events as one object per line, with their causes and timestamps. */
  readonly format: "text" | "json";
  /** Logs every event and every entry, without a rate limit. */
  readonly verbose: boolean;
  /** @internal Omits the lines about commands, unless `verbose` is set. */
  readonly omitsCommands?: boolean;
  /** @internal Omits the values and arguments of commands, unless `verbose` is set. */
  readonly omitsValues?: boolean;
  /** Returns the timestamp for JSON lines, in milliseconds since the epoch. */
  readonly wallTime: () => number;
  /** Writes one line, which has no trailing newline. Must not throw. */
  readonly write: (line: string) => void;
}

/** An unreachable peer gets no line of its own for this long after a line about the missing majority has named it. */
const REPEAT_WITHIN_MS = 10_000;

const STEPS = {
  "entry-appended": "appended",
  "entry-committed": "committed",
  "entry-applied": "applied",
} as const;

/** Filters a node's events and formats them as log lines. */
export class LogLines {
  readonly #options: LogLinesOptions;
  readonly #omitsCommands: boolean;
  readonly #rate = new EntryRate();
  readonly #refusals = new RefusalFilter();
  readonly #lateWakes = new LateWakes();
  /** The role and the command index that the next summary line shows besides its counts. */
  #leading = false;
  #commandIndex = -1;
  /** The last "Waiting for a majority" event. */
  #awaited: { readonly now: number; readonly peers: readonly AwaitedPeer[] } | null = null;

  constructor(options: LogLinesOptions) {
    this.#options = options;
    this.#omitsCommands = options.omitsCommands === true && !options.verbose;
  }

  /** Handles one event. Events arrive in `now` order. */
  report(event: NodeEvent): void {
    const { now, trace } = event;
    this.poll(now);
    if (this.#omitsCommands && "ordinal" in trace) return;
    if ("ordinal" in trace) this.#note(STEPS[trace.type], trace.ordinal, "leader" in trace && trace.leader);
    if (trace.type === "stopped") {
      this.#sumUpEntries(now);
      this.#sumUpLateWakes(now);
    }
    const { id, verbose, omitsValues } = this.#options;
    if (!verbose && !this.#admit(event)) return;
    const shown = omitsValues && !verbose && trace instanceof EntryEvent ? trace.withoutValues() : trace;
    this.#write(logText(id, shown), () => fieldsOf(shown));
  }

  #admit({ now, trace }: NodeEvent): boolean {
    if ("ordinal" in trace && !this.#rate.admit(STEPS[trace.type], now)) return false;
    if (trace.type === "no-majority") this.#awaited = { now, peers: trace.peers };
    if (trace.type === "peer-unreached") return !this.#repeatsAwaited(trace, now);
    if (trace.type === "late-wake") return this.#lateWakes.admit(trace.lateMs, now);
    return trace.type === "refused" ? this.#refusals.admit(trace, now) : !isDetail(trace);
  }

  /** Whether a text line has just named this problem. JSON keeps both events. */
  #repeatsAwaited({ address, problem }: Omit<AwaitedPeer, "id">, now: number): boolean {
    if (
      this.#options.format === "json" ||
      this.#awaited === null ||
      now - this.#awaited.now > REPEAT_WITHIN_MS
    )
      return false;
    return this.#awaited.peers.some((peer) => peer.address === address && peer.problem === problem);
  }

  /** An `EntryCounter`: counts commands when there are too many to show. */
  count(step: EntryStep, count: number, commandIndex: number, leader: boolean, now: number): boolean {
    if (this.#omitsCommands) return true;
    if (this.#rate.isSummaryDue(now)) this.#sumUpEntries(now);
    if (!this.#rate.count(step, count)) return false;
    this.#note(step, commandIndex, leader);
    return true;
  }

  /** Writes the summaries of entries and late wake-ups if they are due. Call it periodically. */
  poll(now: number): void {
    if (this.#rate.isSummaryDue(now)) this.#sumUpEntries(now);
    if (this.#lateWakes.isSummaryDue(now)) this.#sumUpLateWakes(now);
  }

  #sumUpLateWakes(now: number): void {
    const late = this.#lateWakes.takeSummary(now);
    if (late === null) return;
    const text = `Timers were late ${plural(late.count, "more time")} in ${Math.round(late.elapsedMs / 1000)} s, by up to ${late.maxLateMs} ms`;
    this.#write(`[Node ${this.#options.id}] ${text}`, () => ({ event: "late-wakes", ...late }));
  }

  #sumUpEntries(now: number): void {
    const counts = this.#rate.takeSummary(now);
    if (counts === null) return;
    this.#write(this.#summaryText(counts), () => ({
      event: "entries",
      ...counts,
      elapsedMs: Math.round(counts.elapsedMs),
      index: this.#commandIndex,
    }));
  }

  #summaryText(counts: EntryCounts): string {
    const { id } = this.#options;
    const parts = [
      [counts.appended, "appended"],
      [this.#leading ? counts.committed : 0, "committed"],
      [counts.applied, "applied"],
    ].filter(([count]) => count !== 0);
    const said = parts.map(([count, what]) => `${count} ${what}`).join(", ") || "none appended";
    const seconds = (counts.elapsedMs / 1000).toFixed(1);
    return `[${this.#leading ? "Leader" : "Node"} ${id}] Entries in ${seconds} s: ${said} (index=${this.#commandIndex})`;
  }

  #note(step: EntryStep, commandIndex: number, leader: boolean): void {
    if (step === "appended") this.#leading = leader;
    else this.#commandIndex = Math.max(this.#commandIndex, commandIndex);
  }

  #write(text: string, fields: () => Readonly<Record<string, unknown>>): void {
    if (this.#options.format === "text") {
      this.#options.write(text);
      return;
    }
    const time = new Date(this.#options.wallTime()).toISOString();
    this.#options.write(printable(JSON.stringify({ time, node: this.#options.id, ...fields(), text })));
  }
}

/** Returns the event's fields for a JSON log line, with `type` renamed to `event`. */
function fieldsOf(trace: NodeEvent["trace"]): Record<string, unknown> {
  const { type, ...rest } = trace;
  // A command's text may be a getter, which a spread does not copy.
  return "cmd" in trace ? { event: type, ...rest, cmd: shorten(trace.cmd) } : { event: type, ...rest };
}
