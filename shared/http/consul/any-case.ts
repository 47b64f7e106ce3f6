import { badField, kindOf } from "../json.ts";

/** The fields of a JSON object as Consul reads them: names in any letter case, and null as if it were left out. */
export class AnyCase {
  readonly #fields: ReadonlyMap<string, unknown>;
  readonly #what: string;

  /** `what` names the object in errors. All methods throw `bad-field` 400. */
  constructor(value: unknown, what: string) {
    if (kindOf(value) !== "an object") throw badField(`${what} must be an object, not ${kindOf(value)}`);
    this.#fields = new Map(
      Object.entries(value as object).map(([name, field]) => [name.toLowerCase(), field]),
    );
    this.#what = what;
  }

  get(name: string): unknown {
    return this.#fields.get(name.toLowerCase()) ?? undefined;
  }

  /** Empty when it is left out. */
  text(name: string, mostLength = Number.POSITIVE_INFINITY): string {
    const value = this.get(name) ?? "";
    if (typeof value !== "string") throw this.wrong(name, `a string, not ${kindOf(value)}`);
    if (!value.isWellFormed()) throw this.wrong(name, "well-formed Unicode");
    if (value.length > mostLength) throw this.wrong(name, `at most ${mostLength} characters long`);
    return value;
  }

  /** A number or a string, as text. */
  digits(name: string): string {
    const value = this.get(name);
    return kindOf(value) === "a number" ? String(value) : this.text(name, 64);
  }

  wrong(name: string, expected: string): Error {
    return badField(`"${name}" of ${this.#what} must be ${expected}`);
  }
}
