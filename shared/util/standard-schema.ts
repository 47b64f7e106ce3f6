/** The subset of Standard Schema (https://standardschema.dev) that this package uses. zod, valibot and arktype implement it. */
export interface StandardSchema {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation | Promise<Validation>;
    readonly types?: { readonly input: unknown; readonly output: unknown } | undefined;
  };
}

export interface Validation {
  readonly value?: unknown;
  readonly issues?: readonly SchemaIssue[] | undefined;
}

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The input or output type of a schema, or `Otherwise` if the schema declares no types. */
export type TypeAt<Schema, Side extends "input" | "output", Otherwise> = Schema extends StandardSchema
  ? "types" extends keyof Schema["~standard"]
    ? NonNullable<Schema["~standard"]["types"]>[Side]
    : Otherwise
  : never;

/** Limits the reported issues: a command's refusal is stored in the log, and a long array can have an issue for each item. */
const MAX_ISSUES = 100;
/**
 * Length limits, in characters, for the message and the path keys of a validation issue. They are needed because every issue
 * can repeat a long key or value of the argument.
 */
const MAX_MESSAGE_LENGTH = 1_000;
const MAX_KEY_LENGTH = 200;

export function isSchema(value: unknown): value is StandardSchema {
  return typeof (value as Partial<StandardSchema> | null)?.["~standard"]?.validate === "function";
}

/** Returns an error's message, which says that `subject` is invalid and names the first issue, and the issues as plain data. */
export function describeIssues(
  subject: string,
  found: readonly SchemaIssue[],
): { message: string; issues: SchemaIssue[] } {
  // Keep only `message` and `path`: a library's other fields may hold functions, or the whole argument.
  const issues = [...found].slice(0, MAX_ISSUES).map(({ message, path = [] }) => ({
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
  return { message: `${subject} is invalid${place}: ${message}`, issues };
}
