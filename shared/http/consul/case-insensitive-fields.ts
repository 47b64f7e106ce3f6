import type { GuardPlace } from "../../protocol/stray-guard.ts";
import { strayGuard } from "../../protocol/stray-guard.ts";
import { badField, kindOf } from "../json.ts";

/** The fields of a JSON object as Consul reads them: names match in any letter case, and null counts as absent. */
export class CaseInsensitiveFields {
  readonly #fields = new Map<string, unknown>();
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
    }
    this.#what = what;
  }

  get(name: string): unknown {
    if (this.#ambiguous.has(name.toLowerCase()))
      throw this.wrong(name, "specified only once (field names are case-insensitive)");
    return this.#fields.get(name.toLowerCase());
  }

  /** The names of the fields, in lower case. */
  get names(): string[] {
    return [...this.#fields.keys()];
  }

  /**
   * Throws if a field is a write condition, such as `cas`, that is not listed in `place.reads`. The names in `place.reads`
   * must be lower case.
   */
  refuseStrayGuards(place: GuardPlace): void {
    const stray = strayGuard(Object.fromEntries(this.#fields), place);
    if (stray !== null) throw badField(`${this.#what}: ${stray.message}`);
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
