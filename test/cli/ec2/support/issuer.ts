import type { Issued, Issuer } from "../../../../cli/certs/issue.ts";
import { createCa, issueCertificate } from "../../../../cli/certs/issue.ts";
import type { VirtualClock } from "./virtual-clock.ts";

const made = new Map<string, Promise<Issued>>();

/**
 * Issues real certificates while virtual time is paused. They are cached across clouds, because issuing one takes as long as
 * the rest of a run.
 */
export function sharedIssuer(clock: VirtualClock): Issuer {
  let count = 0;
  const once = (key: unknown, make: () => Promise<Issued>) =>
    clock.holdFor(made.getOrInsertComputed(JSON.stringify(key), make));
  return {
    createCa: () => once(count++, createCa),
    issueCertificate: (...request) =>
      once([request, new Date(Date.now()).getFullYear()], () => issueCertificate(...request)),
  };
}
