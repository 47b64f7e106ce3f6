import { baseUrlOf } from "./moved-peers.ts";

/** The placeholder for the URL of a Worker that does not know its own. Its objects reach each other without one. */
export const DURABLE_OBJECT_BASE = "http://object";

export function isDurableObjectAddress(address: string): boolean {
  return address.startsWith(`${DURABLE_OBJECT_BASE}/`);
}

/** `address` for a caller that has reached node `self` at `dialled`: the Worker's URL in place of its placeholder. */
export function asSeenFrom(dialled: string, self: string, address: string): string {
  const reachedAt = isDurableObjectAddress(address) ? baseUrlOf(dialled) : null;
  if (reachedAt === null) return address;
  const base = reachedAt.endsWith(`/${self}`) ? reachedAt.slice(0, -self.length - 1) : reachedAt;
  return base + address.slice(DURABLE_OBJECT_BASE.length);
}
