import { RaftLiteError } from "../../errors.ts";
import { refusePromise } from "./object-program.ts";

/** The subset of Standard Schema (https://standardschema.dev) that this package uses. zod, valibot and arktype implement it. */
export interface ArgumentSchema {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation | Promise<Validation>;
    readonly types?: { readonly input: unknown; readonly output: unknown } | undefined;
  };
}

interface Validation {
  readonly value?: unknown;
  readonly issues?: readonly SchemaIssue[] | undefined;
}

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The input or output type of a schema, or `Otherwise` if the schema declares no types. */
type TypeAt<Schema, Side extends "input" | "output", Otherwise> = Schema extends ArgumentSchema
  ? "types" extends keyof Schema["~standard"]
    ? NonNullable<Schema["~standard"]["types"]>[Side]
    : Otherwise
  : never;

/** A handler that has a schema takes the schema's output. */
export type TakingOutputs<State, Schemas, Rest extends unknown[]> = {
  readonly [Name in keyof Schemas]?: (
    state: State,
    argument: TypeAt<Schemas[Name], "output", never>,
    ...rest: Rest
  ) => unknown;
};

/** The handlers as callers see them: each takes the input of its schema. */
export type TakingInputs<Handlers, Schemas> = [keyof Schemas] extends [never]
  ? Handlers
  : {
      [Name in keyof Handlers]: Name extends keyof Schemas
        ? Taking<Handlers[Name], TypeAt<Schemas[Name], "input", unknown>>
        : Handlers[Name];
    };

type Taking<Handler, Input> = Handler extends (...rest: never[]) => infer Result
  ? undefined extends Input
    ? (state: never, argument?: Input) => Result
    : (state: never, argument: Input) => Result
  : never;

/** Limits the reported issues: a command's refusal is stored in the log, and a long array can have an issue for each item. */
const MAX_ISSUES = 100;
/**
 * Length limits, in characters, for the message and the path keys of a validation issue. They are needed because every issue
 * can repeat a long key or value of the argument.
 */
const MAX_MESSAGE_LENGTH = 1_000;
const MAX_KEY_LENGTH = 200;

/** Wraps each handler that has a schema, so that its argument is validated first. Other handlers are returned unchanged. */
export function withSchemas<Handlers extends object>(
  handlers: Handlers,
  schemas: Readonly<Record<string, ArgumentSchema>> = {},
): Handlers {
  const entries = Object.entries(handlers).map(([name, handler]) => {
    if (!Object.hasOwn(schemas, name)) return [name, handler];
    const validating = (state: unknown, argument: unknown, ...rest: unknown[]): unknown =>
      handler(state, validate(name, schemas[name]!, argument), ...rest);
    return [name, validating];
  });
  return Object.fromEntries(entries);
}

function validate(name: string, schema: ArgumentSchema, argument: unknown): unknown {
  const found = refusePromise(`the schema of ${name}`, schema["~standard"].validate(argument)) as Validation;
  if (!found.issues) return found.value;
  // Keep only `message` and `path`: a library's other fields may hold functions, or the whole argument.
  const issues = [...found.issues].slice(0, MAX_ISSUES).map(({ message, path = [] }) => ({
    message: String(message).slice(0, MAX_MESSAGE_LENGTH),
    path: Array.from(path, (step) => {
      const key = typeof step === "object" && step !== null ? step.key : step;
      // The key of a Map can be an object, for which `String` may throw.
      if (Object(key) === key) return "(object)";
      return typeof key === "number" ? key : String(key).slice(0, MAX_KEY_LENGTH);
    }),
  }));
  const { path = [], message = "its schema refuses it" } = issues[0] ?? {};
  const place = path.length === 0 ? "" : ` at ${path.join(".")}`;
  throw new RaftLiteError("bad-argument", `the argument of ${name} is invalid${place}: ${message}`, {
    status: 400,
    details: { issues },
  });
}
