import { RaftLiteError } from "../../errors.ts";
import { joinBytes } from "../../join-bytes.ts";
import { parseJson } from "../../json.ts";
import type { LogIndex } from "../../raft/types.ts";
import { refusal } from "../../refusal.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import type { TextCommand } from "./command.ts";
import { DELETED, DELETION_SCHEMA, DELETION_TEXT } from "./deletion.ts";
import type { StateMachine } from "./state-machine.ts";
import { stateFromText, stateToText } from "./state-text.ts";

/** Where a command stands in the log: all that a handler may know beside state and argument. */
export interface Moment {
  /** Milliseconds since the epoch, at the leader that appended the command. Never decreases along the log. */
  readonly time: number;
  /** The Raft index of its entry: no other command has it. */
  readonly index: LogIndex;
}

/**
 * Executes one command: changes `state` and returns the result. It must be deterministic in its three arguments: no
 * clock, no randomness, no I/O, no waiting. Argument and result are JSON.
 *
 * A RaftLiteError refuses the command; throw it before anything is changed. Any other error is a bug in the handler.
 * The command is then answered with `command-failed` 500, and its changes so far remain, on all nodes alike.
 */
export type CommandHandler<State> = (state: State, argument: never, at: Moment) => unknown;

/** Answers from `state`, and must not change it. */
export type ReadHandler<State> = (state: State, argument: never) => unknown;

type NoReads = Record<never, never>;

/** A command that a later version of the program has brought. */
export interface NewerCommand<State> {
  /**
   * The version: 2 for the first commands that are added to a program in use, 3 for the next, and so on. The cluster takes the
   * command once all members run a program that knows it. Must not change afterwards.
   */
  readonly since: number;
  readonly handle: CommandHandler<State>;
}

export interface StateMachineDefinition<State, Handlers, Reads = NoReads> {
  /**
   * Makes the state of an empty log. What is made of JSON values, undefined, bigint, Map, Set, Date and Uint8Array is
   * stored now and then; with functions or objects of classes in it give `encode` and `decode`.
   */
  readonly initial: () => State;
  /** By name, each a handler or a NewerCommand. A name holds no space. */
  readonly commands: Handlers;
  /** By name, functions that answer from the state and change nothing. */
  readonly reads?: Reads & Record<string, ReadHandler<State>>;
  /**
   * The state as bytes, for the storage. Must change nothing. Left out, with `decode`: the node's own form, which also
   * keeps one object at two places one object.
   */
  readonly encode?: (state: State) => Uint8Array;
  /** The state from bytes that `encode` gave, maybe that of an earlier version of the program. */
  readonly decode?: (bytes: Uint8Array) => State;
}

type HandlerOf<Command> = Command extends { readonly handle: infer Handler } ? Handler : Command;
type ArgumentOf<Handler> = Handler extends (state: never, ...rest: infer Rest) => unknown
  ? Rest extends [infer Argument, ...unknown[]]
    ? [argument: Argument]
    : Rest extends [(infer Argument)?, ...unknown[]]
      ? Rest extends []
        ? []
        : [argument?: Argument]
      : []
  : never;
type ResultOf<Handler> = Handler extends (...rest: never[]) => infer Result ? Result : never;

/** What makes commands: one function for each handler, with the handler's own argument. */
export type CommandMakers<Handlers> = {
  readonly [Name in keyof Handlers]: (
    ...argument: ArgumentOf<HandlerOf<Handlers[Name]>>
  ) => TextCommand<ResultOf<HandlerOf<Handlers[Name]>>>;
};

/** One function for each read, with the read's own argument. It returns what `node.read` takes. */
export type ReadMakers<State, Reads> = {
  readonly [Name in keyof Reads]: (
    ...argument: ArgumentOf<Reads[Name]>
  ) => (stateMachine: MemoryStateMachine<State>) => ResultOf<Reads[Name]>;
};

export interface DefinedStateMachine<State, Handlers, Reads = NoReads> {
  /** Makes reads, to be given to `read` or `readStale`. */
  readonly reads: ReadMakers<State, Reads>;
  /** Makes commands, to be given to `execute`. They throw `bad-argument` for what is no JSON. */
  readonly commands: CommandMakers<Handlers>;
  /** Makes the state machine of one node. */
  create(): MemoryStateMachine<State>;
}

/** A state machine whose state is in memory. It is stored now and then; a start applies the entries after that again. */
export interface MemoryStateMachine<State> extends StateMachine {
  readonly volatile: true;
  /** The state as of the last applied entry. Read-only. */
  readonly state: State;
}

/**
 * A state machine from plain functions, each of which carries out one kind of command on a state in memory. In the log
 * a command is the text `NAME ARGUMENT`, the argument as JSON.
 *
 * Throws `bad-command-name` for a name that holds a space or nothing.
 *
 * @example
 * const counter = defineStateMachine({
 *   initial: () => ({ count: 0 }),
 *   commands: { add: (state, by: number) => (state.count += by) },
 * });
 * const node = await startNode({ id: "A", dataDir: "data/A", stateMachine: counter.create() });
 * const { result } = await node.execute(counter.commands.add(5));
 */
export function defineStateMachine<
  State,
  Handlers extends Record<string, CommandHandler<State> | NewerCommand<State>>,
  Reads extends Record<string, ReadHandler<State>> = NoReads,
>(definition: StateMachineDefinition<State, Handlers, Reads>): DefinedStateMachine<State, Handlers, Reads> {
  // Looked up by what a client has sent: "constructor" and its like must find nothing.
  const handlers = new Map<string, NewerCommand<State>>();
  for (const [name, command] of Object.entries(definition.commands)) {
    if (!/^\S+$/.test(name))
      throw badRequest("bad-command-name", `"${name}" is no name for a command: it must hold no space`);
    const { since, handle } = typeof command === "function" ? { since: 1, handle: command } : command;
    if (!Number.isSafeInteger(since) || since < 1)
      throw badRequest(
        "bad-definition",
        `since of command ${name} is ${since}; it must be a whole number from 1`,
      );
    handlers.set(name, { since, handle });
  }
  const { initial, encode: encodeState, decode: decodeState } = definition;
  if ((encodeState === undefined) !== (decodeState === undefined)) {
    throw badRequest("bad-definition", "encode and decode belong together: give both or neither");
  }
  const form: StateForm<State> =
    encodeState && decodeState
      ? { encode: (state) => [encodeState(state)], decode: decodeState }
      : ownForm(initial);
  const makers = [...handlers.keys()].map((name) => [name, (argument: unknown) => encode(name, argument)]);
  const reads = Object.entries<ReadHandler<State>>(definition.reads ?? {}).map(([name, read]) => [
    name,
    (argument: never) =>
      ({ state }: MemoryStateMachine<State>) =>
        read(state, argument),
  ]);
  return {
    reads: Object.fromEntries(reads) as ReadMakers<State, Reads>,
    commands: Object.fromEntries(makers) as CommandMakers<Handlers>,
    create: () => new HandledStateMachine(initial, handlers, form),
  };
}

/** No argument is so deep, and a deeper one could overflow the stack of code that walks through it. */
const DEEPEST_ARGUMENT = 100;
/** Characters. It becomes part of an answer and of a line in a log. */
const LONGEST_REASON = 500;

/** How a state is stored. */
interface StateForm<State> {
  readonly encode: (state: State) => Iterable<Uint8Array>;
  readonly decode: (bytes: Uint8Array) => State;
}

/** Fields that the program has added since the state was stored get their first values. */
function ownForm<State>(initial: () => State): StateForm<State> {
  return {
    *encode(state) {
      const utf8 = new TextEncoder();
      for (const text of stateToText(state)) yield utf8.encode(text);
    },
    decode: (bytes) => {
      const state = stateFromText(new TextDecoder().decode(bytes));
      const first: unknown = initial();
      if (isFields(state) && isFields(first)) {
        for (const name of Object.keys(first)) if (!Object.hasOwn(state, name)) state[name] = first[name];
      }
      return state as State;
    },
  };
}

function isFields(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/** Such an object (`Object.create`) may hold more than the state, and loses that unless it is given the whole log. */
const OBJECT_BEFORE = "the program has put an object of its own before the state machine";

class HandledStateMachine<State> implements MemoryStateMachine<State> {
  readonly volatile = true;
  readonly version: number;
  state: State;
  readonly #handlers: ReadonlyMap<string, NewerCommand<State>>;
  readonly #form: StateForm<State>;
  readonly #initial: () => State;

  constructor(
    initial: () => State,
    handlers: ReadonlyMap<string, NewerCommand<State>>,
    form: StateForm<State>,
  ) {
    this.version = Math.max(1, ...Array.from(handlers.values(), ({ since }) => since));
    this.state = initial();
    this.#initial = initial;
    this.#handlers = handlers;
    this.#form = form;
  }

  open(): void {}

  erase(): void {
    this.state = this.#initial();
  }

  deletes(schema: number): boolean {
    return schema === DELETION_SCHEMA;
  }

  snapshot(): Iterable<Uint8Array> {
    if (!(#form in this)) throw new TypeError(OBJECT_BEFORE);
    return this.#form.encode(this.state);
  }

  restore(parts: Iterable<Uint8Array>): void {
    if (!(#form in this)) throw new TypeError(OBJECT_BEFORE);
    this.state = this.#form.decode(joinBytes([...parts]));
  }

  /** Bound to this object, because it is called on such objects too. */
  readonly since = (schema: number, bytes: Uint8Array): number | null => {
    if (schema !== TEXT_SCHEMA) return 1;
    const [name] = partsOf(new TextDecoder().decode(bytes));
    return this.#handlers.get(name)?.since ?? null;
  };

  apply({ index, data: { schema, bytes, time } }: LogEntry): unknown {
    if (schema === DELETION_SCHEMA) return DELETED;
    try {
      if (schema !== TEXT_SCHEMA) throw badRequest("unknown-schema", `no command has schema ${schema}`);
      const { name, handler, argument } = this.#parse(new TextDecoder().decode(bytes));
      return asJson(name, handler(this.state, argument as never, { time, index }));
    } catch (error) {
      if (error instanceof RaftLiteError) return refusal(error);
      // The stack's depth differs from one machine to the next: other nodes may have carried the command out.
      if (error instanceof RangeError && /call stack/i.test(error.message)) throw error;
      const reason = error instanceof Error ? error.message : "what it threw is no error";
      return refusal(new RaftLiteError("command-failed", reason.slice(0, LONGEST_REASON), { status: 500 }));
    }
  }

  #parse(text: string): { name: string; handler: CommandHandler<State>; argument: unknown } {
    const [name, json] = partsOf(text);
    const handler = this.#handlers.get(name)?.handle;
    if (handler === undefined) {
      const known = [...this.#handlers.keys()].join(", ");
      throw badRequest(
        "unknown-command",
        `no command is called "${name.slice(0, 100)}"; there are: ${known}`,
      );
    }
    return { name, handler, argument: decodeArgument(name, json) };
  }

  acceptText(text: string): Uint8Array {
    this.#parse(text);
    return new TextEncoder().encode(text.trim());
  }

  flush(): void {}

  describe(schema: number, bytes: Uint8Array): string {
    return schema === DELETION_SCHEMA ? DELETION_TEXT : new TextDecoder().decode(bytes);
  }
}

/** The name of a command and its argument as JSON. */
function partsOf(text: string): [name: string, json: string] {
  const [, name = "", json = ""] = /^\s*(\S*)\s*(.*)$/s.exec(text) ?? [];
  return [name, json];
}

function encode(name: string, argument: unknown): TextCommand<never> {
  let json: string | undefined;
  try {
    json = JSON.stringify(argument);
  } catch (cause) {
    throw badRequest("bad-argument", `the argument of ${name} cannot be written as JSON`, cause);
  }
  if (json === undefined && argument !== undefined) {
    throw badRequest("bad-argument", `the argument of ${name} is a ${typeof argument} and not JSON`);
  }
  const text = json === undefined ? name : `${name} ${json}`;
  return { name: text, schema: TEXT_SCHEMA, bytes: new TextEncoder().encode(text) };
}

function decodeArgument(name: string, json: string): unknown {
  if (json.trim() === "") return undefined;
  const argument = parseJson(json);
  if (argument === undefined) {
    throw badRequest("bad-argument", `the argument of ${name} is not JSON; send e.g. ${name} {"by":5}`);
  }
  if (isDeeper(argument, DEEPEST_ARGUMENT)) {
    throw badRequest("bad-argument", `the argument of ${name} is nested too deeply`);
  }
  return argument;
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeper(part, levels - 1));
}

/** Copies a result: what a handler returns may be a part of the state, which goes on changing. */
function asJson(name: string, result: unknown): unknown {
  if (typeof result === "bigint" || typeof result === "function" || typeof result === "symbol") {
    throw new TypeError(`the result of ${name} is a ${typeof result} and not JSON`);
  }
  if (typeof result !== "object" || result === null) return result;
  if (result instanceof Promise) {
    result.catch(() => undefined);
    throw new TypeError(`${name} is asynchronous, and must not wait for anything`);
  }
  return JSON.parse(JSON.stringify(result));
}

function badRequest(code: string, message: string, cause?: unknown): RaftLiteError {
  return new RaftLiteError(code, message, { status: 400, cause });
}
