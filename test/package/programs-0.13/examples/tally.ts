import { defineObject, RaftLiteError } from "raft-lite";

/** Identifies a request by its client and sequence number, so that a retry is executed only once. */
type Ticket = { client: string; number: number };
/** `newest` holds the number and result of each client's latest request. */
export type State = {
  count: number;
  queue: string[];
  newest: Map<string, { number: number; result: unknown }>;
};

export const definition = {
  initial: (): State => ({ count: 0, queue: [], newest: new Map() }),
  commands: {
    add: (state: State, request: Ticket & { by: number }) => {
      check(Number.isSafeInteger(request?.by), "by is not a whole number");
      return once(state, request, () => (state.count += request.by));
    },
    push: (state: State, request: Ticket & { item: string }) => {
      check(typeof request?.item === "string", "item is not a string");
      return once(state, request, () => state.queue.push(request.item));
    },
    shift: (state: State, request: Ticket) => once(state, request, () => state.queue.shift() ?? null),
  },
};

/** A counter and a queue. The leader runs each handler, and all nodes apply what it changed. */
export const tally = defineObject(definition);

function once<Result>({ newest }: State, request: Ticket, work: () => Result): Result {
  check(typeof request?.client === "string" && Number.isSafeInteger(request.number), "there is no ticket");
  const last = newest.get(request.client);
  if (last !== undefined && request.number <= last.number) return last.result as Result;
  const result = work();
  newest.set(request.client, { number: request.number, result });
  return result;
}

function check(isRight: boolean, problem: string): void {
  if (!isRight) throw new RaftLiteError("bad-request", problem, { status: 400 });
}
