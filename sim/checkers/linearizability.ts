/**
 * Whether a history is linearizable: whether there is an order of its operations in which each takes effect at one moment
 * between its invocation and its answer, and every answer is right (Herlihy and Wing 1990).
 *
 * The search is Wing and Gong's with Lowe's two additions ("Testing for linearizability", 2016): it goes along the history
 * and lets operations take effect just in time for an answer, and it remembers the configurations it has visited. A call
 * whose answer says that it changed nothing takes effect as early as possible, which excludes no order. So only calls that
 * change something make the search branch.
 */

/** The sequential specification that a history is checked against. Its states are strings. */
export interface Model<Input, Output> {
  readonly initial: string;
  /**
   * The states that may follow when `input` takes effect in `state`. None when it could not be answered with `output`, or
   * when the rest of the history is impossible after it. More than one when the result is not certain. `output`: undefined
   * when there was no answer. `now`: a position in the history; later calls have not taken effect.
   */
  apply(state: string, input: Input, output: Output | undefined, now: number): readonly string[];
  /** Whether `output` says that nothing was changed. Then `apply` must give the same state or none, for every state. */
  isRead(input: Input, output: Output): boolean;
}

export interface Call<Input, Output> {
  readonly input: Input;
  /** undefined: the outcome is unknown; it may take effect at any time after the invocation, or never. */
  readonly output: Output | undefined;
  /** Position in one order of all invocations and answers. */
  readonly invokedAt: number;
  /** Infinity where the outcome is unknown. */
  readonly returnedAt: number;
  /** The numbers of the answered calls that must have taken effect before this call. */
  readonly after?: readonly number[];
}

/** One possible state of the history so far, with the calls that have taken effect and are not answered yet, ascending. */
interface SearchState {
  readonly state: string;
  /** Calls that may change something, those without an answer included. */
  readonly done: readonly number[];
  /** Calls that read. */
  readonly read: readonly number[];
}

export interface Refutation<Input, Output> {
  /** The first call whose answer cannot be explained. */
  readonly call: Call<Input, Output>;
  /** The possible states of the object at that moment. */
  readonly states: readonly string[];
  /** Whether all possible orders were tried. With too many of them, a right one may have been missed. */
  readonly isExhaustive: boolean;
}

/** How many possible orders a search tries. A linearizable history mostly needs few. */
interface Effort {
  /** How many more unanswered calls are tried than an answer needs. */
  readonly spare: number;
  /** Of several calls without an answer that lead to the same state, only the first is tried. */
  readonly takesFirst: boolean;
  /** How many configurations with the same state are kept. They differ in the calls that were used. */
  readonly ways: number;
}

const lazy: Effort = { spare: 0, takesFirst: true, ways: 8 };
const careful: Effort = { spare: 2, takesFirst: true, ways: 32 };
const thorough: Effort = {
  spare: Number.POSITIVE_INFINITY,
  takesFirst: false,
  ways: Number.POSITIVE_INFINITY,
};

/** After a dead end: how many moments the search goes back, and with which effort it repeats them. */
const attempts: readonly { readonly back: number; readonly effort: Effort }[] = [
  ...[4, 8, 16, 32].map((back) => ({ back, effort: { spare: 1, takesFirst: true, ways: 8 } })),
  ...[16, 64, 256, Number.POSITIVE_INFINITY].map((back) => ({ back, effort: careful })),
];
/** The most configurations that an exhaustive search visits. That takes a few seconds. */
const maxConfigurations = 300_000;

/** The invocation or the answer of a call. */
interface CallEvent {
  /** The call's number. */
  readonly at: number;
  readonly isReturn: boolean;
  readonly position: number;
}

/** The state of the search just before an invocation or a response. */
interface SearchPoint {
  readonly configurations: readonly SearchState[];
  /** Calls that may change something, from their invocation to their answer. */
  readonly open: readonly number[];
  readonly openReads: readonly number[];
}

/** Returns null when the history is linearizable. */
export function refute<Input, Output>(
  model: Model<Input, Output>,
  calls: readonly Call<Input, Output>[],
): Refutation<Input, Output> | null {
  const inputs = calls.map(({ input }) => JSON.stringify(input));
  const areReads = calls.map(({ input, output }) => output !== undefined && model.isRead(input, output));
  const moments = inOrder(calls);
  const start: SearchPoint = {
    configurations: [{ state: model.initial, done: [], read: [] }],
    open: [],
    openReads: [],
  };
  let tried = 0;

  return finds() ? null : exhaust();

  /** Searches with little effort. At a dead end it goes back, further each time, and repeats that part with more effort. */
  function finds(): boolean {
    const standings = [start];
    /** The position of the dead end, how often the search failed there, and the effort to use up to that position. */
    let end = -1;
    let failures = 0;
    let effort = lazy;
    for (let moment = 0; moment < moments.length; ) {
      const next = pass(standings[moment] as SearchPoint, moments[moment]!, moment <= end ? effort : lazy);
      if (next.configurations.length > 0) {
        moment++;
        standings[moment] = next;
        if (moment > end) failures = 0;
        continue;
      }
      const attempt = attempts[failures++];
      if (attempt === undefined) return false;
      effort = attempt.effort;
      end = Math.max(end, moment);
      moment = Math.max(0, end - attempt.back);
    }
    return true;
  }

  /** Tries all orders, as long as they are not too many. */
  function exhaust(): Refutation<Input, Output> | null {
    let standing = start;
    for (const moment of moments) {
      const next = pass(standing, moment, isSpent() ? careful : thorough);
      if (next.configurations.length === 0) {
        const states = new Set(standing.configurations.map(({ state }) => state));
        const call = calls[moment.at] as Call<Input, Output>;
        return { call, states: [...states], isExhaustive: !isSpent() };
      }
      standing = next;
    }
    return null;
  }

  function isSpent(): boolean {
    return tried > maxConfigurations;
  }

  function pass(standing: SearchPoint, moment: CallEvent, effort: Effort): SearchPoint {
    const { at, isReturn } = moment;
    const { open, openReads } = standing;
    const isRead = areReads[at];
    if (isReturn) {
      const configurations = justInTime(standing, moment, effort);
      if (isRead) return { configurations, open, openReads: openReads.filter((call) => call !== at) };
      return { configurations, open: open.filter((call) => call !== at), openReads };
    }
    if (!isRead) return { ...standing, open: [...open, at] };
    const configurations = standing.configurations.map((each) => withReads(each, [at], moment));
    return { configurations, open, openReads: [...openReads, at] };
  }

  /**
   * The configurations in which the call that is answered at `moment` has taken effect. Where it has not, other open calls
   * take effect first, with as few calls without an answer as possible.
   */
  function justInTime(
    standing: SearchPoint,
    moment: CallEvent,
    { spare, takesFirst, ways }: Effort,
  ): SearchState[] {
    const { at: due } = moment;
    const reached = new Frontier(calls, ways);
    const visited = new Frontier(calls, ways);
    for (const configuration of standing.configurations) {
      let wave = [configuration];
      let found = false;
      for (let spared = 0; wave.length > 0 && spared <= spare; spared += found ? 1 : 0) {
        if (found && isSpent()) break;
        const explored: SearchState[] = [];
        const take = (each: SearchState) => {
          tried++;
          if (each.done.includes(due) || each.read.includes(due)) {
            found = true;
            reached.add(without(each, due));
          } else if (visited.add(each)) explored.push(each);
        };
        for (const each of wave) take(each);
        // `take` adds to `explored` during the loop.
        for (const each of explored) for (const led of answered(each, standing, moment)) take(led);
        wave = explored.flatMap((each) => unanswered(each, standing, moment, takesFirst));
      }
    }
    return reached.configurations();
  }

  /** The configurations after each of the open calls that were answered. */
  function answered(
    configuration: SearchState,
    { open, openReads }: SearchPoint,
    moment: CallEvent,
  ): SearchState[] {
    return open.flatMap((at) => {
      if (calls[at]?.output === undefined) return [];
      return ledBy(at, configuration, moment).map((led) => withReads(led, openReads, moment));
    });
  }

  /** The configurations after each of the open calls that were never answered. */
  function unanswered(
    configuration: SearchState,
    { open, openReads }: SearchPoint,
    moment: CallEvent,
    takesFirst: boolean,
  ): SearchState[] {
    const texts = new Set<string>();
    const states = new Set<string>();
    return open.flatMap((at) => {
      // Of several equal calls the first is enough.
      if (calls[at]?.output !== undefined || configuration.done.includes(at)) return [];
      if (!isNew(texts, inputs[at] as string)) return [];
      return ledBy(at, configuration, moment).flatMap((led) => {
        // Skip an unanswered call that changes nothing: it cannot explain any response.
        if (led.state === configuration.state || (takesFirst && !isNew(states, led.state))) return [];
        return [withReads(led, openReads, moment)];
      });
    });
  }

  function ledBy(at: number, { state, done, read }: SearchState, moment: CallEvent): SearchState[] {
    const { input, output, after } = calls[at] as Call<Input, Output>;
    if (done.includes(at)) return [];
    const isTooEarly = after?.some((call) => {
      const hasReturned = (calls[call]?.returnedAt ?? 0) <= moment.position;
      return !hasReturned && !read.includes(call) && !done.includes(call);
    });
    if (isTooEarly) return [];
    const states = model.apply(state, input, output, moment.position);
    return states.map((next) => ({ state: next, done: insert(done, at), read }));
  }

  /** Returns the configuration in which all `reads` whose responses match its state have taken effect. */
  function withReads(configuration: SearchState, reads: readonly number[], moment: CallEvent): SearchState {
    let { read } = configuration;
    for (const at of reads) {
      if (read.includes(at)) continue;
      const { input, output } = calls[at] as Call<Input, Output>;
      if (model.apply(configuration.state, input, output, moment.position).length > 0)
        read = insert(read, at);
    }
    return read === configuration.read ? configuration : { ...configuration, read };
  }
}

/** The invocations and answers of a history. */
function inOrder(calls: readonly Call<unknown, unknown>[]): CallEvent[] {
  const moments: CallEvent[] = [];
  calls.forEach(({ invokedAt, returnedAt }, at) => {
    moments.push({ at, isReturn: false, position: invokedAt });
    if (returnedAt !== Number.POSITIVE_INFINITY) moments.push({ at, isReturn: true, position: returnedAt });
  });
  // At the same position, an invocation comes before an answer.
  return moments.sort((a, b) => a.position - b.position || Number(a.isReturn) - Number(b.isReturn));
}

/**
 * Configurations of which none is better than another with the same state. A configuration is better when fewer calls without
 * an answer are used, and when more reads have taken effect.
 */
class Frontier {
  readonly #calls: readonly Call<unknown, unknown>[];
  readonly #limit: number;
  readonly #byState = new Map<string, SearchState[]>();

  /** Keeps at most `limit` for each state. */
  constructor(calls: readonly Call<unknown, unknown>[], limit: number) {
    this.#calls = calls;
    this.#limit = limit;
  }

  /** Returns false when a kept configuration is as good, or when there are enough of this state. */
  add(configuration: SearchState): boolean {
    const known = this.#byState.get(configuration.state) ?? [];
    if (known.some((other) => this.#isAsGood(other, configuration))) return false;
    const kept = known.filter((other) => !this.#isAsGood(configuration, other));
    if (kept.length >= this.#limit) return false;
    kept.push(configuration);
    this.#byState.set(configuration.state, kept);
    return true;
  }

  configurations(): SearchState[] {
    return [...this.#byState.values()].flat();
  }

  /** Whether `a` has the same calls as `b`, except for calls without an answer that only `b` has used. */
  #isAsGood(a: SearchState, b: SearchState): boolean {
    let at = 0;
    for (const call of b.done) {
      if (a.done[at] === call) at++;
      else if (this.#calls[call]?.output !== undefined) return false;
    }
    return at === a.done.length && b.read.every((call) => a.read.includes(call));
  }
}

function isNew(known: Set<string>, text: string): boolean {
  return known.size < known.add(text).size;
}

function without({ state, done, read }: SearchState, at: number): SearchState {
  return { state, done: done.filter((call) => call !== at), read: read.filter((call) => call !== at) };
}

function insert(sorted: readonly number[], item: number): number[] {
  return sorted.toSpliced(sorted.findLastIndex((one) => one <= item) + 1, 0, item);
}
