import { badField, kindOf } from "../json.ts";
import { unknownField } from "../kv/known-names.ts";
import { DEFAULT_SCOPE } from "./scope.ts";

/** The fields of a JSON object as Consul reads them: names match in any letter case, and null counts as absent. */
export class CaseInsensitiveFields {
  readonly #fields = new Map<string, unknown>();
  /** The names as they were sent. */
  readonly #spellings: string[] = [];
  /** Names that are given in two spellings, with different values. */
  readonly #ambiguous = new Set<string>();
  readonly #what: string;

  /** `what` names the object in errors. All methods throw `bad-field` 400. */
  constructor(value: unknown, what: string) {
    if (kindOf(value) !== "an object") throw badField(`${what} must be an object, not ${kindOf(value)}`);
    for (const [spelling, field] of Object.entries(value as object)) {
      if (field === null) continue;
      const name = spelling.toLowerCase();
      if ((this.#fields.get(name) ?? field) !== field) this.#ambiguous.add(name);
      this.#fields.set(name, field);
      this.#spellings.push(spelling);
    }
    this.#what = what;
  }

  get(name: string): unknown {
    if (this.#ambiguous.has(name.toLowerCase()))
      throw this.wrong(name, "specified only once (field names are case-insensitive)");
    return this.#fields.get(name.toLowerCase());
  }

  /** Throws for a field that is not `known`, in lower case. A write would ignore it, and so do less than its sender expects. */
  refuseUnknown(known: readonly string[], advice: string): void {
    const name = this.#spellings.find((one) => !known.includes(one.toLowerCase()));
    if (name !== undefined) throw badField(`${this.#what}: ${unknownField(name, advice)}`);
  }

  /** Throws if a field names another namespace or partition. */
  checkScope(): void {
    for (const scope of ["Namespace", "Partition"])
      if ((this.text(scope) || DEFAULT_SCOPE) !== DEFAULT_SCOPE)
        throw this.wrong(scope, `"${DEFAULT_SCOPE}", or omitted`);
  }

  /** Returns "" if the field is absent. */
  text(name: string, maxLength = Number.POSITIVE_INFINITY): string {
    const value = this.get(name) ?? "";
    if (typeof value !== "string") throw this.wrong(name, `a string, not ${kindOf(value)}`);
    if (!value.isWellFormed()) throw this.wrong(name, "well-formed Unicode");
    if (value.length > maxLength) throw this.wrong(name, `at most ${maxLength} characters long`);
    return value;
  }

  /** Returns a field that is a number or a string as text. */
  digits(name: string): string {
    const value = this.get(name);
    return kindOf(value) === "a number" ? String(value) : this.text(name, 64);
  }

  wrong(name: string, expected: string): Error {
    return badField(`"${name}" in ${this.#what} must be ${expected}`);
  }
}
