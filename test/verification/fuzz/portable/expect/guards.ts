const COMPARES = ["cas", "index", "modifyindex"];
const OF_LOCKS = ["acquire", "release", "session"];

/** Whether a name is that of a guard in any spelling. `atomic` guards only a batch. */
export function isGuard(name: string, isBatch: boolean): boolean {
  return [...COMPARES, ...OF_LOCKS, ...(isBatch ? ["atomic"] : [])].includes(bare(name));
}

/** Whether `fields` has a guard other than the expected guard `read`. An alias of `cas` with the same index does not count. */
export function hasStrayGuard(
  fields: Readonly<Record<string, unknown>>,
  read: string | null,
  isBatch: boolean,
): boolean {
  return Object.entries(fields).some(([name, value]) => {
    if (name === read || value === null || value === false || !isGuard(name, isBatch)) return false;
    return !(read === "cas" && COMPARES.includes(bare(name)) && value === fields.cas);
  });
}

function bare(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, "");
}
