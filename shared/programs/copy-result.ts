import { copyValue } from "../util/value-copy.ts";

/** The maximum nesting depth of a result. Copying a deeper result could overflow the stack, which is smaller on some machines. */
export const MAX_RESULT_DEPTH = 1000;

/**
 * Copies a handler's result, because it may refer to parts of the state that later commands change. The copy keeps types
 * such as Map and Date. Unlike a typed argument, that needs no cluster version, because `defineStateMachine` does not write
 * results to the log.
 */
export function copyResult(name: string, result: unknown): unknown {
  if (result instanceof Promise) {
    result.catch(() => undefined);
    throw new TypeError(`${name} is asynchronous, and must not wait for anything`);
  }
  return copyValue(result, `the result of ${name}`, MAX_RESULT_DEPTH).value;
}
