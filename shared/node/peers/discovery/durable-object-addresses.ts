import { baseUrlOf } from "./announced-address.ts";

/** The placeholder base URL of a Worker that does not know its own URL. Its Durable Objects reach each other without one. */
export const DURABLE_OBJECT_BASE = "http://object";

export function isDurableObjectAddress(address: string): boolean {
  return address.startsWith(`${DURABLE_OBJECT_BASE}/`);
}

/**
 * Replaces the placeholder in `address` with the Worker's real URL, derived from `dialled`, the URL at which a peer reached
 * the node `self`.
 */
export function asSeenFrom(dialled: string, self: string, address: string): string {
  const reachedAt = isDurableObjectAddress(address) ? baseUrlOf(dialled) : null;
  if (reachedAt === null) return address;
  const base = reachedAt.endsWith(`/${self}`) ? reachedAt.slice(0, -self.length - 1) : reachedAt;
  return base + address.slice(DURABLE_OBJECT_BASE.length);
}
