import { RaftLiteError } from "../../errors.ts";
import type { KnownOptions, OptionHint } from "../../util/known-options.ts";
import type { StandardSchema } from "../../util/standard-schema.ts";
import { isSchema } from "../../util/standard-schema.ts";
import type {
  CommandMakers,
  DefinedStateMachine,
  NoReads,
  ReadHandler,
  ReadMakers,
  StateMachineDefinition,
} from "../define-state-machine.ts";
import {
  checkCommandName,
  checkOptions,
  commandMakers,
  defineStateMachine,
  readMakers,
} from "../define-state-machine.ts";
import type { CommandMoment } from "../deterministic-run.ts";
import type { LegacyProgram } from "./legacy-state.ts";
import { ObjectMachine } from "./object-machine.ts";
import type { Migration, ObjectProgram } from "./object-program.ts";
import type { RemoteMethods } from "./remote.ts";
import { REMOTE } from "./remote.ts";
import { RemoteMachine } from "./remote-machine.ts";
import type { TakingInputs, TakingOutputs } from "./schemas.ts";
import { withSchemas } from "./schemas.ts";

/**
 * Executes one command by mutating `state` and returning a result. The leader runs the handler and replicates the resulting
 * changes, so the handler may use the clock, random numbers and settings, and you can change it between deployments. It must
 * not perform I/O, because it may run again after a failover. If it throws, the state is unchanged. A RaftLiteError is
 * passed to the caller, and any other error is logged and reported as `command-failed` 500.
 */
export type ObjectHandler<State> = (state: State, argument: never, at: CommandMoment) => unknown;

export interface ObjectDefinition<State, Handlers, Reads = NoReads, Schemas = NoReads> {
  /**
   * Creates the state of a new replicated object. The state is stored with the object's first command. It may contain JSON
   * values, undefined, bigint, Map, Set, Date and Uint8Array.
   */
  readonly initial: () => State;
  /** The command handlers, keyed by name. A name must not contain spaces. */
  readonly commands: Handlers;
  // `& Record<…>` lets the compiler infer the type of `state` in a user's read function. Without it, the compiler would look
  // for that type in the default for `Reads`, which is `NoReads` and has no functions.
  /** The read handlers, keyed by name. Each computes a result from the state, and any changes it makes are discarded. */
  readonly reads?: Reads & Record<string, ReadHandler<State>>;
  /** Returns when the host's `alarm` callback should run, in milliseconds since the epoch, or null for no alarm. */
  readonly alarmAt?: (state: State) => number | Date | null | undefined;
  /** Migrations that upgrade existing states to the shape of `initial`, applied in order. Only ever append to the list. */
  readonly migrations?: readonly Migration[];
  /**
   * The unchanged `defineStateMachine` program (its definition or its result) that wrote the existing data. An object's next
   * command converts the data and runs all migrations. After that, the object no longer needs this option.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the state of that program has a type of its own.
  readonly legacy?: LegacyProgram | StateMachineDefinition<any, any, any>;
  /** A command that grows the state beyond this size fails with `state-too-large`. Default: 8,000,000. */
  readonly maxStateBytes?: number;
  /** Serves the commands and reads at /v1/object/METHOD, for `connect` and `watch` from raft-lite/client. Default: false. */
  readonly remote?: boolean;
  /**
   * Argument schemas, keyed by command or read name. Each is a synchronous Standard Schema (zod, valibot, arktype) that runs
   * immediately before the handler, and the handler receives its output. Invalid arguments are rejected with `bad-argument`
   * 400 and `details.issues`.
   */
  readonly schemas?: Schemas;
}

/** Can be used wherever the result of `defineStateMachine` is accepted. */
export type DefinedObject<State, Handlers, Reads = NoReads> = DefinedStateMachine<State, Handlers, Reads>;

/**
 * Makes it a type error if a schema has no command or read of the same name. The compiler's first inference pass skips reads
 * without type annotations, so `Reads` is still empty, and their schemas would be rejected. The second member of the union
 * accepts the definition during that pass.
 */
type SchemasOfMethods<Handlers, Reads, Schemas> =
  | { readonly schemas?: NoInfer<Record<Exclude<keyof Schemas, keyof Handlers | keyof Reads>, never>> }
  | { readonly reads: [keyof Reads] extends [never] ? unknown : never };

const DEFAULT_MAX_STATE_BYTES = 8_000_000;

const DEFINITION: KnownOptions<ObjectDefinition<unknown, unknown>> = {
  initial: true,
  commands: true,
  reads: true,
  alarmAt: true,
  migrations: true,
  legacy: true,
  maxStateBytes: true,
  remote: true,
  schemas: true,
};
const MIGRATION: KnownOptions<Migration> = { tag: true, up: true };
const HINTS: readonly OptionHint[] = [
  [/^schema/, "use schemas"],
  [/^migrat/, "use migrations"],
  [/^alarm/, "use alarmAt here, and pass alarm to startNode, createRaftGroups or createRaftObject"],
];

/**
 * Defines a replicated object from plain functions. The leader runs each handler once and replicates the resulting changes,
 * so deploying new code never alters state that has already been written.
 *
 * Throws `bad-command-name` if a name is empty or contains a space, and `bad-definition` if the definition is invalid.
 *
 * @example
 * const counter = defineObject({
 *   initial: () => ({ count: 0 }),
 *   commands: { add: (state, by: number) => (state.count += by) },
 *   reads: { count: (state) => state.count },
 * });
 * const node = await startNode({ id: "A", dataDir: "data/A", stateMachine: counter.create() });
 * const { result } = await node.execute(counter.commands.add(5));
 */
export function defineObject<
  State,
  Handlers extends Record<string, ObjectHandler<State>>,
  Reads extends Record<string, ReadHandler<State>> = NoReads,
  Schemas extends Record<string, StandardSchema> = NoReads,
>(
  definition: ObjectDefinition<State, Handlers, Reads, Schemas> & {
    readonly commands: NoInfer<TakingOutputs<State, Schemas, [at: CommandMoment]>> & Record<string, unknown>;
    readonly reads?: NoInfer<TakingOutputs<State, Schemas, []>>;
  } & SchemasOfMethods<Handlers, Reads, Schemas>,
): DefinedObject<State, TakingInputs<Handlers, Schemas>, TakingInputs<Reads, Schemas>> {
  const program = checkDefinition(definition as ObjectDefinition<unknown, object, object>);
  const methods = {
    reads: readMakers(withSchemas(definition.reads ?? {}, program.schemas)) as ReadMakers<
      State,
      TakingInputs<Reads, Schemas>
    >,
    commands: commandMakers(program.handlers.keys()) as CommandMakers<TakingInputs<Handlers, Schemas>>,
  };
  const { remote } = definition;
  return {
    ...methods,
    ...(remote && { [REMOTE]: true }),
    create: () =>
      remote
        ? new RemoteMachine<State>(program, methods as unknown as RemoteMethods)
        : new ObjectMachine<State>(program),
  };
}

type SchemasByName = Readonly<Record<string, StandardSchema>>;

function checkDefinition(
  definition: ObjectDefinition<unknown, object, object>,
): ObjectProgram & { readonly schemas: SchemasByName } {
  const { initial, commands, reads = {}, alarmAt, migrations = [], legacy } = definition ?? {};
  const { maxStateBytes = DEFAULT_MAX_STATE_BYTES } = definition ?? {};
  checkFunction(initial, "initial");
  if (typeof commands !== "object" || commands === null)
    throw badDefinition("commands must be an object of functions");
  for (const name of ["encode", "decode"])
    if (name in definition)
      throw badDefinition(`defineObject does not support ${name}: its state is plain data`);
  checkOptions("defineObject", definition, DEFINITION, HINTS);
  for (const [name, handler] of Object.entries(commands)) {
    checkCommandName(name);
    if (typeof handler === "object" && handler?.since !== undefined)
      throw badDefinition(
        `command ${name} has \`since\`, which defineObject does not need: pass only the function`,
      );
    checkFunction(handler, `command ${name}`);
  }
  for (const [name, read] of Object.entries(reads)) checkFunction(read, `read ${name}`);
  const names = [...Object.keys(commands), ...Object.keys(reads)];
  checkRemote(definition.remote, names);
  const schemas = checkSchemas(definition.schemas, names);
  if (alarmAt !== undefined) checkFunction(alarmAt, "alarmAt");
  if (!(typeof maxStateBytes === "number" && maxStateBytes > 0))
    throw badDefinition("maxStateBytes must be a positive number");
  return {
    initial,
    // A Map, because clients choose the name: "constructor" and other inherited names must not match.
    handlers: new Map(Object.entries(withSchemas(commands, schemas))),
    schemas,
    alarmAt,
    migrations: checkMigrations(migrations),
    legacy: legacy === undefined ? undefined : checkLegacy(legacy),
    maxStateBytes,
  };
}

function checkRemote(remote: unknown, names: readonly string[]): void {
  if (remote === undefined || remote === false) return;
  if (remote !== true) throw badDefinition("remote must be true or false");
  for (const [at, name] of names.entries()) {
    if (name === "then" || name === "toJSON")
      throw badDefinition(
        `with remote, no command or read can be named "${name}": ${name === "then" ? "await" : "JSON.stringify"} would call it`,
      );
    if (names.indexOf(name) < at)
      throw badDefinition(`"${name}" is both a command and a read: with remote, their names must be unique`);
  }
}

function checkSchemas(schemas: unknown, names: readonly string[]): SchemasByName {
  if (schemas === undefined) return {};
  if (typeof schemas !== "object" || schemas === null || Symbol.iterator in schemas)
    throw badDefinition("schemas must be an object, for example { book: schema }");
  for (const [name, schema] of Object.entries(schemas)) {
    if (!names.includes(name))
      throw badDefinition(`schemas contains "${name}", which is not a command or a read`);
    if (!isSchema(schema))
      throw badDefinition(
        `the schema of ${name} is not a Standard Schema: use a library such as zod, valibot or arktype`,
      );
  }
  return schemas as SchemasByName;
}

function checkMigrations(migrations: readonly Migration[]): Migration[] {
  if (!Array.isArray(migrations))
    throw badDefinition('migrations must be an array, for example [{ tag: "v2", up(state) { … } }]');
  return migrations.map((migration: Partial<Migration> | null, at) => {
    const { tag, up } = migration ?? {};
    if (typeof tag !== "string" || tag === "")
      throw badDefinition(`migration ${at + 1} needs a tag, for example { tag: "v2", up(state) { … } }`);
    if (migrations.findIndex((one) => one.tag === tag) < at)
      throw badDefinition(`duplicate migration tag "${tag}"`);
    checkFunction(up, `"up" of migration "${tag}"`);
    checkOptions(`migration "${tag}"`, migration, MIGRATION);
    return { tag, up: up! };
  });
}

function checkLegacy(legacy: NonNullable<ObjectDefinition<unknown, object>["legacy"]>): LegacyProgram {
  if (typeof legacy === "object" && legacy !== null) {
    if ("initial" in legacy) return defineStateMachine(legacy);
    if (typeof legacy.create === "function" && !(legacy.create() instanceof ObjectMachine)) return legacy;
  }
  throw badDefinition("legacy must be the argument or the return value of defineStateMachine");
}

function checkFunction(value: unknown, what: string): void {
  if (typeof value !== "function") throw badDefinition(`${what} must be a function`);
  if (Object.prototype.toString.call(value) !== "[object Function]")
    throw badDefinition(
      `${what} must not be async or a generator: do I/O before the command, or in \`alarm\``,
    );
}

function badDefinition(message: string): RaftLiteError {
  return new RaftLiteError("bad-definition", message, { status: 400 });
}
