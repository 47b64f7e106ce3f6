import { bareName } from "./bare-name.ts";

/**
 * The names of a type's options. The compiler rejects a list with a missing or an extra name. A name that is false is accepted,
 * but messages do not list it.
 */
export type KnownOptions<Options> = { readonly [Name in keyof Options]-?: boolean };

/**
 * Advice for the unknown names that match a pattern, after `bareName`. With `option`, it applies only where that option is
 * known. The first hint that applies is used.
 */
export type OptionHint = readonly [names: RegExp, advice: string, option?: string];

/**
 * Returns why `given` is not an object of `known` options, or null if it is. An option that is undefined counts as absent.
 * `place` begins the message, and is usually the name of a function.
 */
export function optionsProblem(
  place: string,
  given: unknown,
  known: Readonly<Record<string, boolean>>,
  hints: readonly OptionHint[] = [],
): string | null {
  const kind = Object.prototype.toString.call(given).slice(8, -1);
  if (kind !== "Object" && kind !== "Module")
    return `${place} takes an options object, not a value of type ${kind}; ${listed(known)}`;
  for (const name in given as object) {
    if (Object.hasOwn(known, name) || (given as Record<string, unknown>)[name] === undefined) continue;
    const bare = bareName(name);
    const meant = Object.keys(known).find((one) => known[one] && [bare, `${bare}ms`].includes(bareName(one)));
    const advice = meant
      ? `use ${meant}${meant.endsWith("Ms") ? ", in milliseconds" : ""}`
      : hints.find(([names, , option]) => names.test(bare) && (!option || known[option]))?.[1];
    return `${place} has no option ${JSON.stringify(name.slice(0, 40))}; ${advice ?? listed(known)}`;
  }
  return null;
}

function listed(known: Readonly<Record<string, boolean>>): string {
  const names = Object.keys(known).filter((name) => known[name]);
  return `it accepts ${names.join(", ") || "none"}`;
}
