import { RaftLiteError } from "../../errors.ts";
import { refusal } from "../../protocol/refusal.ts";
import type { Command } from "../../replica/state-machine/command.ts";
import { kindOf } from "../../replica/state-machine/kind.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { MemoryStateMachine } from "../define-state-machine.ts";

/** The part of a `defineStateMachine` result that the `legacy` option needs. */
export interface LegacyProgram {
  create(): MemoryStateMachine<unknown>;
}

/**
 * The state that `defineStateMachine` commands built before the program switched to `defineObject`. Only the old program
 * (the option `legacy`) can replay those commands. Without it they are skipped and `problem` is set. The node keeps
 * applying, because a later entry may hold the whole converted state, which makes the skipped commands irrelevant.
 */
export class LegacyState {
  readonly #program: LegacyProgram | undefined;
  #machine: MemoryStateMachine<unknown> | undefined;
  /** The last snapshot, and the commands since then. `#replay` builds a copy of the state from them. */
  #base: Uint8Array[] | null = null;
  #commands: { readonly entry: LogEntry; readonly level: number }[] = [];
  /** True if no `defineStateMachine` command was ever logged, so there is no legacy state to convert. */
  isEmpty = true;
  /** Why the legacy state is unavailable; null if it is available. */
  problem: string | null = null;
  /** The exception behind `problem`, for the node's log. */
  bug: unknown;

  constructor(program: LegacyProgram | undefined) {
    this.#program = program;
  }

  get #replica(): MemoryStateMachine<unknown> | undefined {
    this.#machine ??= this.#program?.create();
    return this.#machine;
  }

  get warning(): string | null {
    return (this.#machine && kindOf(this.#machine).warning) ?? null;
  }

  /** See `StateMachine.since`. */
  since({ schema, bytes }: Command): number | null {
    return this.#replica?.since?.(schema, bytes) ?? null;
  }

  /** Applies a logged command. `clusterVersion` is the cluster version as of this entry. */
  apply(entry: LogEntry, clusterVersion: number): unknown {
    const result = this.#use(`the command at Raft index ${entry.index}`, (machine) => {
      machine.followLevel?.(clusterVersion);
      // An unknown command is an error only above cluster version 1, because at version 1 members accept commands that they
      // do not know (common-version.ts).
      if (clusterVersion > 1 && this.since(entry.data) === null) throw new Error("it has no such command");
      this.#commands.push({ entry, level: clusterVersion });
      return machine.apply(entry);
    });
    if (this.problem === null) return result;
    return refusal(
      new RaftLiteError("result-lost", "the command was executed once, and its result is not known here"),
    );
  }

  restore(bytes: Uint8Array): void {
    this.#base = [bytes];
    this.#use("the stored state", (machine) => machine.restore?.([bytes]));
  }

  #use(what: string, use: (machine: MemoryStateMachine<unknown>) => unknown): unknown {
    this.isEmpty = false;
    if (this.problem !== null) return undefined;
    try {
      const machine = this.#replica;
      if (machine !== undefined) return use(machine);
      this.problem =
        "This data was written with defineStateMachine and has not been converted yet: pass that definition to defineObject as `legacy`";
    } catch (error) {
      this.bug = error;
      this.problem = `The definition in \`legacy\` cannot read ${what}: it must be the one that wrote this data. See the node's log`;
    }
    return undefined;
  }

  /** Serializes the state in the legacy program's own format, so that the legacy program can read it after a rollback. */
  *snapshot(): Iterable<Uint8Array> {
    const parts: Uint8Array[] = [];
    for (const part of this.#replica!.snapshot!()) {
      parts.push(part);
      yield part;
    }
    this.#base = parts;
    this.#commands = [];
  }

  /** Returns a copy of the legacy state, which migrations may mutate. */
  copy(): unknown {
    try {
      const other = this.#program!.create();
      other.restore!([...this.#replica!.snapshot!()]);
      return other.state;
    } catch {
      return this.#replay();
    }
  }

  /**
   * Copies the state by replaying the commands on a new state machine. This is the fallback for a state with class
   * instances: it cannot be serialized, and cloning it would lose the instances' private fields.
   */
  #replay(): unknown {
    const other = this.#program!.create();
    if (this.#base !== null) other.restore!(this.#base);
    for (const { entry, level } of this.#commands) {
      other.followLevel?.(level);
      other.apply(entry);
    }
    return other.state;
  }
}
