import { DURABLE_OBJECT_BASE, isDurableObjectAddress } from "../../protocol/durable-object-base.ts";
import { baseUrlOf } from "./announced-address.ts";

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
