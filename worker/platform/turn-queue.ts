import { nextTurn } from "../../shared/util/next-turn.ts";

type Defer = (task: () => void) => void;

/** Keyed by the Durable Object's storage, because objects share an isolate, and a task must run in its own object. */
const queues = new WeakMap<object, Defer>();

/**
 * Returns the `nextTurn` that all sliced work of one Durable Object shares. The deployed clock never passes a pending timer.
 * So two loops with a zero timer each would stop it: one of the two timers is always pending.
 */
export function turnQueueOf(storage: object): Defer {
  return queues.getOrInsertComputed(storage, () => {
    let turn: Promise<void> | null = null;
    return (task) => {
      turn ??= new Promise((resolve) =>
        nextTurn(() => {
          turn = null;
          resolve();
        }),
      );
      void turn.then(task);
    };
  });
}
