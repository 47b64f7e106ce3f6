import { toBinaryText } from "../bytes.ts";

/** A violation that the fuzzer has found. */
export class Finding extends Error {
  override readonly name = "Finding";
}

export function demand(isSo: boolean, what: () => string): asserts isSo {
  if (!isSo) throw new Finding(what());
}

/** Throws unless the values are equal as JSON, ignoring the order of fields. */
export function demandEqual(found: unknown, wanted: unknown, what: string): void {
  const [one, other] = [canonical(found), canonical(wanted)];
  demand(one === other, () => `${what}: ${cut(one)}, wanted ${cut(other)}`);
}

function canonical(value: unknown): string {
  return JSON.stringify(value, (_name, part: unknown) => {
    if (part instanceof Uint8Array) return { bytes: toBinaryText(part) };
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

function cut(text: string): string {
  return text.length > 1500 ? `${text.slice(0, 1500)}…` : text;
}
