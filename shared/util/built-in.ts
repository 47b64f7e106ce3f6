/** Registered, because a program may load two copies of this package. */
const BUILT_IN = Symbol.for("raft-lite.built-in");

/** Marks a state machine of this package, which cannot serve a second node without a reset. */
export function markBuiltIn(machine: object): void {
  Object.assign(machine, { [BUILT_IN]: true });
}

/** Also true for a subclass, a spread and a proxy of such a state machine. */
export function isBuiltIn(machine: object): boolean {
  return BUILT_IN in machine;
}
