/** The placeholder base URL of a Worker that does not know its own URL. Its Durable Objects reach each other without one. */
export const DURABLE_OBJECT_BASE = "http://object";

export function isDurableObjectAddress(address: string): boolean {
  return address.startsWith(`${DURABLE_OBJECT_BASE}/`);
}
