/**
 * Keeps the writes that are pipelined on one connection in order until the node has them. Routes differ in how many steps they
 * take to read and check a request, so a later write could otherwise be submitted first.
 */

interface Turn {
  /** Resolves when all earlier requests on the connection have submitted their commands or failed; null if they already have. */
  readonly previous: Promise<unknown> | null;
  /** Call it when the request has submitted its command or will submit none. Further calls have no effect. */
  end(): void;
}

/** For each connection, resolves when all of its turns have ended. */
const lastTurns = new WeakMap<object, Promise<unknown>>();
const turns = new WeakMap<object, Turn>();

/** Call it as soon as a request's handler begins. */
export function takeTurn(connection: object, request: object): Turn {
  const previous = lastTurns.get(connection) ?? null;
  const { promise, resolve } = Promise.withResolvers<void>();
  const last: Promise<unknown> = (previous?.then(() => promise) ?? promise).then(() => {
    if (lastTurns.get(connection) === last) lastTurns.delete(connection);
  });
  lastTurns.set(connection, last);
  const turn = { previous, end: resolve };
  turns.set(request, turn);
  return turn;
}

export function turnOf(request: object): Turn | undefined {
  return turns.get(request);
}
