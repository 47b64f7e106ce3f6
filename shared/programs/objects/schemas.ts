import { RaftLiteError } from "../../errors.ts";
import type { StandardSchema, TypeAt, Validation } from "../../util/standard-schema.ts";
import { describeIssues } from "../../util/standard-schema.ts";
import { refusePromise } from "./object-program.ts";

/** The schema of a handler's argument. */
export interface ArgumentSchema extends StandardSchema {}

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

/** Wraps each handler that has a schema, so that its argument is validated first. Other handlers are returned unchanged. */
export function withSchemas<Handlers extends object>(
  handlers: Handlers,
  schemas: Readonly<Record<string, StandardSchema>> = {},
): Handlers {
  const entries = Object.entries(handlers).map(([name, handler]) => {
    if (!Object.hasOwn(schemas, name)) return [name, handler];
    const validating = (state: unknown, argument: unknown, ...rest: unknown[]): unknown =>
      handler(state, validate(name, schemas[name]!, argument), ...rest);
    return [name, validating];
  });
  return Object.fromEntries(entries);
}

function validate(name: string, schema: StandardSchema, argument: unknown): unknown {
  const found = refusePromise(`the schema of ${name}`, schema["~standard"].validate(argument)) as Validation;
  if (!found.issues) return found.value;
  const { message, issues } = describeIssues(`the argument of ${name}`, found.issues);
  throw new RaftLiteError("bad-argument", message, { status: 400, details: { issues } });
}
