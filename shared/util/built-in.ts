/**
 * The property that marks this package's own state machines. `Symbol.for` is used so that, if a program loads two copies of
 * the package, each copy recognises the other's mark.
 */
const BUILT_IN = Symbol.for("raft-lite.built-in");

/**
 * Marks a state machine as one of this package's own. The mark matters if an instance is reused unsafely, for example by two
 * running nodes. A marked instance then causes `bad-state-machine`, whereas a user's own class causes only a warning.
 */
export function markBuiltIn(machine: object): void {
  Object.assign(machine, { [BUILT_IN]: true });
}

/** Whether `markBuiltIn` has marked the state machine. Also true for a subclass, a spread copy or a proxy of a marked one. */
export function isBuiltIn(machine: object): boolean {
  return BUILT_IN in machine;
}
