/** The symbol is in the global registry, because a program may load two copies of this package. */
const BUILT_IN = Symbol.for("raft-lite.built-in");

/** Marks a state machine as one of this package's own. Such a state machine must be reset before a second node can use it. */
export function markBuiltIn(machine: object): void {
  Object.assign(machine, { [BUILT_IN]: true });
}

/** Whether `markBuiltIn` has marked the state machine. Also true for a subclass, a spread copy or a proxy of a marked one. */
export function isBuiltIn(machine: object): boolean {
  return BUILT_IN in machine;
}
