/**
 * Checks whether a history is linearizable (Herlihy and Wing 1990). There must be an order of the operations that explains
 * every response, and in which each operation takes effect between its invocation and its response.
 *
 * The search is Wing and Gong's, with Lowe's two additions ("Testing for linearizability", 2016): operations take effect
 * just in time for a response, and visited search states ("configurations") are remembered. If a call's response shows that
 * it changed nothing, the call takes effect as early as possible, which excludes no order. So the search branches only on
 * calls that change the state.
 */

/** The sequential specification that a history is checked against. Its states are strings. */
export interface Model<Input, Output> {
  readonly initial: string;
  /**
   * Returns the possible states after `input` takes effect in `state`. The list is empty if `output` would be an incorrect
   * response, or if the rest of the history would become impossible. It has several states if the effect is uncertain.
   * `output` is undefined if the call got no response. `now` is the current position in the history; later calls have not
   * taken effect.
   */
  apply(state: string, input: Input, output: Output | undefined, now: number): readonly string[];
  /**
   * Whether `output` shows that the call changed nothing. For such a call, `apply` must always return either the unchanged
   * state or an empty list.
   */
  isRead(input: Input, output: Output): boolean;
}

export interface Call<Input, Output> {
  readonly input: Input;
  /**
   * The response, or undefined if the outcome is unknown. Such a call may take effect at any time after its invocation, or
   * never.
   */
  readonly output: Output | undefined;
  /** The invocation's position in the global sequence of all invocations and responses. */
  readonly invokedAt: number;
  /** The response's position in the history, or Infinity if the outcome is unknown. */
  readonly returnedAt: number;
  /**
   * Extra ordering constraints: the calls that must take effect before this call, given by their positions in the list of
   * calls. Each of those calls must have a response.
   */
  readonly after?: readonly number[];
}

/**
 * One possible state of the model at a point of the history. `done` and `read` list, in ascending order, the pending calls
 * that have already taken effect.
 */
interface SearchState {
  readonly state: string;
  /** The pending writes that have already taken effect, including writes that never get a response. */
  readonly done: readonly number[];
  /** The pending read-only calls that have already taken effect. */
  readonly read: readonly number[];
}

export interface Refutation<Input, Output> {
  /** The first call whose response cannot be explained. */
  readonly call: Call<Input, Output>;
  /** The states that the model may have been in when `call` got its response. */
  readonly states: readonly string[];
  /**
   * Whether the search tried every order of the calls. If false, there were too many orders, and a valid order may have been
   * missed.
   */
  readonly isExhaustive: boolean;
}

/** Limits on how many orders of the calls a search tries. Low limits usually suffice for a linearizable history. */
interface Effort {
  /**
   * To explain a response, the search may have to assume that some calls with an unknown outcome took effect. It first finds
   * the smallest number of such calls, and then also tries up to this many more.
   */
  readonly spare: number;
  /** If true, and several unanswered calls lead to the same state, only the first of these calls is tried. */
  readonly takesFirst: boolean;
  /** How many search states are kept for one model state. These search states differ in which calls have taken effect. */
  readonly ways: number;
}

const lazy: Effort = { spare: 0, takesFirst: true, ways: 8 };
const careful: Effort = { spare: 2, takesFirst: true, ways: 32 };
const thorough: Effort = {
  spare: Number.POSITIVE_INFINITY,
  takesFirst: false,
  ways: Number.POSITIVE_INFINITY,
};

/**
 * The retries after a dead end. Each retry backtracks by `back` events of the history, and searches that part again.
 * `effort` limits how many orders of the operations it tries.
 */
const attempts: readonly { readonly back: number; readonly effort: Effort }[] = [
  ...[4, 8, 16, 32].map((back) => ({ back, effort: { spare: 1, takesFirst: true, ways: 8 } })),
  ...[16, 64, 256, Number.POSITIVE_INFINITY].map((back) => ({ back, effort: careful })),
];
/** The maximum number of search states that an exhaustive search visits. Reaching this limit takes a few seconds. */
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
  /** The pending writes: calls that may change the state, have been invoked, and have no response yet. */
  readonly open: readonly number[];
  readonly openReads: readonly number[];
}

/** Checks a history against `model`. Returns a counterexample, or null if the history is linearizable. */
export function refute<Input, Output>(
  model: Model<Input, Output>,
  calls: readonly Call<Input, Output>[],
): Refutation<Input, Output> | null {
  const inputs = calls.map(({ input }) => JSON.stringify(input));
  const areReads = calls.map(({ input, output }) => output !== undefined && model.isRead(input, output));
  const events = inOrder(calls);
  const start: SearchPoint = {
    configurations: [{ state: model.initial, done: [], read: [] }],
    open: [],
    openReads: [],
  };
  let tried = 0;

  return finds() ? null : exhaust();

  /**
   * Returns whether a heuristic search finds a valid order. At a dead end the search backtracks, further each time, and
   * repeats that part with more effort.
   */
  function finds(): boolean {
    const standings = [start];
    /** The position of the dead end, how often the search failed there, and the effort to use up to that position. */
    let end = -1;
    let failures = 0;
    let effort = lazy;
    for (let event = 0; event < events.length;) {
      const next = pass(standings[event] as SearchPoint, events[event]!, event <= end ? effort : lazy);
      if (next.configurations.length > 0) {
        event++;
        standings[event] = next;
        if (event > end) failures = 0;
        continue;
      }
      const attempt = attempts[failures++];
      if (attempt === undefined) return false;
      effort = attempt.effort;
      end = Math.max(end, event);
      event = Math.max(0, end - attempt.back);
    }
    return true;
  }

  /** Tries every order of the calls. Falls back to a limited search after `maxConfigurations` search states. */
  function exhaust(): Refutation<Input, Output> | null {
    let standing = start;
    for (const event of events) {
      const next = pass(standing, event, isSpent() ? careful : thorough);
      if (next.configurations.length === 0) {
        const states = new Set(standing.configurations.map(({ state }) => state));
        const call = calls[event.at] as Call<Input, Output>;
        return { call, states: [...states], isExhaustive: !isSpent() };
      }
      standing = next;
    }
    return null;
  }

  function isSpent(): boolean {
    return tried > maxConfigurations;
  }

  function pass(standing: SearchPoint, event: CallEvent, effort: Effort): SearchPoint {
    const { at, isReturn } = event;
    const { open, openReads } = standing;
    const isRead = areReads[at];
    if (isReturn) {
      const configurations = justInTime(standing, event, effort);
      if (isRead) return { configurations, open, openReads: openReads.filter((call) => call !== at) };
      return { configurations, open: open.filter((call) => call !== at), openReads };
    }
    if (!isRead) return { ...standing, open: [...open, at] };
    const configurations = standing.configurations.map((each) => withReads(each, [at], event));
    return { configurations, open, openReads: [...openReads, at] };
  }

  /**
   * Processes the response at `event`: its call must have taken effect by now. Returns the search states in which it has.
   * Other pending calls may have to take effect first to explain the response. Of the calls that never get a response, as
   * few as possible are used, so that they remain available for later responses.
   */
  function justInTime(
    standing: SearchPoint,
    event: CallEvent,
    { spare, takesFirst, ways }: Effort,
  ): SearchState[] {
    const { at: due } = event;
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
        // This loop is a breadth-first search: `take` appends new search states to `explored`, and the loop visits those
        // too.
        for (const each of explored) for (const led of answered(each, standing, event)) take(led);
        wave = explored.flatMap((each) => unanswered(each, standing, event, takesFirst));
      }
    }
    return reached.configurations();
  }

  /** Returns the search states that result from applying one pending call. Considers only calls that eventually get a response. */
  function answered(
    configuration: SearchState,
    { open, openReads }: SearchPoint,
    event: CallEvent,
  ): SearchState[] {
    return open.flatMap((at) => {
      if (calls[at]?.output === undefined) return [];
      return ledBy(at, configuration, event).map((led) => withReads(led, openReads, event));
    });
  }

  /** Returns the search states that result from applying one pending call. Considers only calls that never get a response. */
  function unanswered(
    configuration: SearchState,
    { open, openReads }: SearchPoint,
    event: CallEvent,
    takesFirst: boolean,
  ): SearchState[] {
    const texts = new Set<string>();
    const states = new Set<string>();
    return open.flatMap((at) => {
      // If several unanswered calls have the same input, try only the first, because they are interchangeable.
      if (calls[at]?.output !== undefined || configuration.done.includes(at)) return [];
      if (!isNew(texts, inputs[at] as string)) return [];
      return ledBy(at, configuration, event).flatMap((led) => {
        // Skip an unanswered call that changes nothing: it cannot explain any response.
        if (led.state === configuration.state || (takesFirst && !isNew(states, led.state))) return [];
        return [withReads(led, openReads, event)];
      });
    });
  }

  function ledBy(at: number, { state, done, read }: SearchState, event: CallEvent): SearchState[] {
    const { input, output, after } = calls[at] as Call<Input, Output>;
    if (done.includes(at)) return [];
    const isTooEarly = after?.some((call) => {
      const hasReturned = (calls[call]?.returnedAt ?? 0) <= event.position;
      return !hasReturned && !read.includes(call) && !done.includes(call);
    });
    if (isTooEarly) return [];
    const states = model.apply(state, input, output, event.position);
    return states.map((next) => ({ state: next, done: insert(done, at), read }));
  }

  /** Returns the search state after applying each of `reads` whose response matches the current model state. */
  function withReads(configuration: SearchState, reads: readonly number[], event: CallEvent): SearchState {
    let { read } = configuration;
    for (const at of reads) {
      if (read.includes(at)) continue;
      const { input, output } = calls[at] as Call<Input, Output>;
      if (model.apply(configuration.state, input, output, event.position).length > 0) read = insert(read, at);
    }
    return read === configuration.read ? configuration : { ...configuration, read };
  }
}

/** Returns the invocations and responses of all calls, sorted by their position in the history. */
function inOrder(calls: readonly Call<unknown, unknown>[]): CallEvent[] {
  const events: CallEvent[] = [];
  calls.forEach(({ invokedAt, returnedAt }, at) => {
    events.push({ at, isReturn: false, position: invokedAt });
    if (returnedAt !== Number.POSITIVE_INFINITY) events.push({ at, isReturn: true, position: returnedAt });
  });
  // At the same position, an invocation comes before an answer.
  return events.sort((a, b) => a.position - b.position || Number(a.isReturn) - Number(b.isReturn));
}

/**
 * A set of search states that drops redundant states, to keep the search small. Suppose that two search states have the same
 * model state and have applied the same answered writes. The first has used only unanswered writes that the second has used
 * too, and has explained all of the second's reads. Every order that works from the second then also works from the first,
 * so the second is dropped.
 */
class Frontier {
  readonly #calls: readonly Call<unknown, unknown>[];
  readonly #limit: number;
  readonly #byState = new Map<string, SearchState[]>();

  /** `limit` is the maximum number of search states that are kept for one model state. */
  constructor(calls: readonly Call<unknown, unknown>[], limit: number) {
    this.#calls = calls;
    this.#limit = limit;
  }

  /**
   * Adds a search state. Returns false instead if a kept search state is at least as good, or if the limit for its model
   * state is reached.
   */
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

  /**
   * Whether search state `a` is at least as good as `b`. Both must have applied the same writes, except for unanswered
   * writes that only `b` has used, and `a` must include all reads of `b`.
   */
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
