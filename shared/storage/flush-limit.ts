/**
 * The key of a state machine's function that returns true while it holds as much unflushed work as one turn can write. It is a
 * symbol so that it cannot collide with a field of a program's state machine.
 */
export const IS_FLUSH_FULL: unique symbol = Symbol.for("raft-lite.is-flush-full");

export interface FlushLimit {
  readonly [IS_FLUSH_FULL]?: () => boolean;
}
