import { printable } from "../shared/text/printable.ts";

/** Formats names as `A, B and C`. */
export function listed(names: readonly string[]): string {
  return new Intl.ListFormat("en-GB").format(names);
}

/** Formats ids as `node A` or `nodes A and B`. A bare `A` would read as an article. */
export function nodesNamed(ids: readonly string[]): string {
  return `${ids.length === 1 ? "node" : "nodes"} ${listed(ids)}`;
}

export function capitalized(text: string): string {
  return text.replace(/^./, (first) => first.toUpperCase());
}

export function clockTime(time: number): string {
  const digits = "2-digit";
  return new Date(time).toLocaleTimeString("en-GB", {
    hour: digits,
    minute: digits,
    second: digits,
    fractionalSecondDigits: 2,
  });
}

const TIMESTAMP = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "long" });

/** A date and time in the browser's zone. A countdown would be wrong if the browser's clock differs from the leader's. */
export function timestamp(time: number): string {
  return TIMESTAMP.format(time);
}

/** Shortens a client's text to at most `length` characters, and escapes its control characters. */
export function shortened(text: string, length: number): string {
  const characters = [...printable(text.slice(0, 2 * length + 1))];
  return (characters.length > length ? [...characters.slice(0, length - 1), "…"] : characters).join("");
}

export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
