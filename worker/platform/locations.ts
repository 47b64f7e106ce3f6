/** The platform's location hints (developers.cloudflare.com, "Durable Objects", "Data location"). They are best effort. */
export const LOCATIONS = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "apac",
  "apac-ne",
  "apac-se",
  "oc",
  "afr",
  "me",
] as const;
export type Location = (typeof LOCATIONS)[number];

/**
 * The default regions for members without a location hint. The first two are on one continent to keep writes fast: with
 * three members, a commit needs only the leader and its nearest follower.
 */
const DEFAULT_LOCATIONS: readonly Location[] = ["enam", "wnam", "weur", "eeur", "apac", "oc"];

/**
 * The location hints for regions in which Cloudflare hosts no Durable Objects. It uses a nearby region instead, and
 * documents which one only for `sam`.
 */
const UNSERVED: readonly Location[] = ["sam", "afr", "me"];

/**
 * Maps a location hint to the regions in which the Durable Object is likely to be created. Only hints that lead to other
 * regions are listed.
 */
const LIKELY_REGIONS: Partial<Record<Location, readonly Location[]>> = {
  sam: ["enam"],
  afr: ["weur", "eeur"],
  me: ["weur", "eeur"],
  apac: ["apac-ne", "apac-se"],
};

const JURISDICTIONS: ReadonlyMap<string, readonly Location[]> = new Map([
  ["eu", ["weur", "eeur"]],
  ["us", ["enam", "wnam"]],
  ["fedramp", ["enam", "wnam"]],
  ["fedramp-high", ["enam", "wnam"]],
]);

function mayShareRegion(a: Location, b: Location): boolean {
  return (LIKELY_REGIONS[a] ?? [a]).some((region) => (LIKELY_REGIONS[b] ?? [b]).includes(region));
}

/**
 * Assigns an unused region to each member that has no location hint: the default for its position, or else the first unused
 * default. A hint stays null if no region is left.
 */
export function fillLocations(given: readonly (Location | null)[]): (Location | null)[] {
  const hints = [...given];
  const isUnused = (location: Location) =>
    hints.every((hint) => hint === null || !mayShareRegion(hint, location));
  for (const [at, own] of DEFAULT_LOCATIONS.slice(0, hints.length).entries())
    if (isUnused(own)) hints[at] ??= own;
  for (const at of hints.keys()) hints[at] ??= DEFAULT_LOCATIONS.find(isUnused) ?? null;
  return hints;
}

/** Returns a one-line warning about these members' location hints, or null if they are fine. */
export function locationWarning(
  members: readonly { readonly id: string; readonly location: Location | null }[],
  jurisdiction?: string,
): string | null {
  const hinted = members.flatMap(({ id, location }) => (location === null ? [] : { id, location }));
  const inside = jurisdiction === undefined ? undefined : JURISDICTIONS.get(jurisdiction);
  const problems: string[] = [];
  for (const [at, { id, location }] of hinted.entries()) {
    if (inside?.includes(location) === false)
      problems.push(
        `${location} of ${id} is outside the jurisdiction ${jurisdiction}, which has only ${inside.join(" and ")}`,
      );
    else if (UNSERVED.includes(location))
      problems.push(
        `the platform does not create objects in ${location}, so ${id} will be placed in a nearby region`,
      );
    const twin = hinted.slice(0, at).find((other) => mayShareRegion(other.location, location));
    if (twin?.location === location) problems.push(`${twin.id} and ${id} are both in ${location}`);
    else if (twin !== undefined)
      problems.push(`${twin.id} in ${twin.location} and ${id} in ${location} may share a region`);
  }
  if (problems.length === 0) return null;
  return `${problems.join("; ")}. Members in one region can fail together, and objects never move`;
}
