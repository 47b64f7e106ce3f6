const GUARDS = ["cas", "index", "modifyindex", "acquire", "release", "session"];

/** Whether a name is that of a guard in any spelling. */
export function isGuard(name: string): boolean {
  return GUARDS.includes(name.toLowerCase().replace(/[^a-z0-9]/g, ""));
}

export function hasGuard(fields: Readonly<Record<string, unknown>>): boolean {
  return Object.entries(fields).some(([name, value]) => value !== null && value !== false && isGuard(name));
}
