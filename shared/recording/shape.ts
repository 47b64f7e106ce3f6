import { fieldsOf, isCount } from "../util/json.ts";

/** Schemas for JSON objects. A schema provides both a TypeScript type and runtime validation. */

/** Validates one field of a JSON object. An absent field is passed as `undefined`. */
type FieldCheck<Value> = (value: unknown) => value is Value;

/** A validator for each field of a JSON object. */
type Shape = Readonly<Record<string, FieldCheck<unknown>>>;

type ValueOf<Member> = Member extends FieldCheck<infer Value> ? Value : never;
type OptionalIn<Members extends Shape> = {
  [Name in keyof Members]: undefined extends ValueOf<Members[Name]> ? Name : never;
}[keyof Members];

/** The type of the objects that have this shape. */
export type Shaped<Members extends Shape> = {
  readonly [Name in Exclude<keyof Members, OptionalIn<Members>>]: ValueOf<Members[Name]>;
} & {
  readonly [Name in OptionalIn<Members>]?: Exclude<ValueOf<Members[Name]>, undefined>;
};

export const count: FieldCheck<number> = isCount;
export const index: FieldCheck<number> = (value): value is number => isCount(value) && value >= 1;
export const time: FieldCheck<number> = (value): value is number => Number.isFinite(value);
export const text: FieldCheck<string> = (value) => typeof value === "string";
export const flag: FieldCheck<boolean> = (value) => typeof value === "boolean";
export const hash: FieldCheck<string> = (value): value is string =>
  text(value) && /^[0-9a-f]{8}$/.test(value);

export function only<Value>(wanted: Value): FieldCheck<Value> {
  return (value): value is Value => value === wanted;
}

export function orNull<Value>(check: FieldCheck<Value>): FieldCheck<Value | null> {
  return (value): value is Value | null => value === null || check(value);
}

export function optional<Value>(check: FieldCheck<Value>): FieldCheck<Value | undefined> {
  return (value): value is Value | undefined => value === undefined || check(value);
}

export function listOf<Value>(check: FieldCheck<Value>, isRight = (_list: readonly Value[]) => true) {
  return (value: unknown): value is readonly Value[] =>
    Array.isArray(value) && value.every(check) && isRight(value);
}

export function pairOf<First, Second>(first: FieldCheck<First>, second: FieldCheck<Second>) {
  return (value: unknown): value is readonly [First, Second] =>
    Array.isArray(value) && value.length === 2 && first(value[0]) && second(value[1]);
}

export function object<Members extends Shape>(shape: Members): FieldCheck<Shaped<Members>> {
  return (value): value is Shaped<Members> => firstInvalidField(fieldsOf(value), shape) === null;
}

/** Returns the name of the first invalid field, or null if all fields are valid. */
export function firstInvalidField(record: Readonly<Record<string, unknown>>, shape: Shape): string | null {
  return Object.entries(shape).find(([name, check]) => !check(record[name]))?.[0] ?? null;
}
