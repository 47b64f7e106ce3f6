import type { LogEntry } from "../../storage/entry.ts";
import { ObjectMachine } from "./object-machine.ts";
import type { ObjectProgram } from "./object-program.ts";
import type { RemoteMethods, RemoteObject } from "./remote.ts";
import { REMOTE } from "./remote.ts";

/**
 * The state machine of `defineObject` with `remote: true`. It exposes its methods to the route /v1/object, and notifies long
 * polls of changes.
 */
export class RemoteMachine<State> extends ObjectMachine<State> {
  readonly [REMOTE]: RemoteObject;

  constructor(program: ObjectProgram, methods: RemoteMethods) {
    super(program);
    this[REMOTE] = { ...methods, listeners: new Set() };
  }

  override apply(entry: LogEntry): unknown {
    this.#notify();
    return super.apply(entry);
  }

  override erase(storage: unknown, index: number): void {
    this.#notify();
    super.erase(storage, index);
  }

  override restore(parts: Iterable<Uint8Array>): void {
    this.#notify();
    super.restore(parts);
  }

  /** Listeners read the state only later, so they may be called before it changes. */
  #notify(): void {
    for (const listener of this[REMOTE].listeners) listener();
  }
}
