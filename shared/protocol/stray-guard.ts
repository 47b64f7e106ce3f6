/** Match the names that routes use for write conditions, in any letter case. */
const COMPARE = /^[\W_]*(?:cas|(?:modify[-_]?)?index)[\W_]*$/i;
const OTHERS = /^[\W_]*(?:acquire|release|session)[\W_]*$/i;

/** A place where a write may have guards (conditions such as `cas`): a query or a JSON object. */
export interface GuardPlace {
  /** The names of the supported write conditions, in their exact spelling. */
  readonly reads: readonly string[];
  /** Advice on the correct syntax, appended to the error message. */
  readonly advice: string;
}

/**
 * Returns the first field that looks like a write condition but is not supported in this place, with an error message, or
 * null if there is none. Ignoring such a field would make the write unconditional.
 */
export function strayGuard(
  fields: Readonly<Record<string, unknown>>,
  { reads, advice }: GuardPlace,
): { readonly name: string; readonly message: string } | null {
  for (const name in fields) {
    const value = fields[name];
    if (reads.includes(name) || value === undefined || value === null || value === false) continue;
    // Tolerate an unsupported index field if a supported one has the same value, because the intended condition is then
    // checked anyway. That happens when a client reads a row, copies its index into the supported field, and writes the
    // whole row back.
    const isStray = COMPARE.test(name)
      ? !reads.some((read) => COMPARE.test(read) && fields[read] === value)
      : OTHERS.test(name);
    if (isStray)
      return {
        name,
        message: `${JSON.stringify(name.slice(0, 40))} is not a supported condition here: ${advice}`,
      };
  }
  return null;
}
