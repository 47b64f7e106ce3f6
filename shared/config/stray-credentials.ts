import { bareName } from "../util/bare-name.ts";
import { usageError } from "./usage-error.ts";

const PROTECTS = /^(?:raft)?(?:(?:token|secret)s?(?:file)?|tls(?:cert|key|ca)?)$/;

/**
 * Throws a usage error for an option that looks like a token, secret or TLS setting but is not listed in `reads`. Ignoring
 * such an option would leave the cluster unprotected.
 */
export function refuseStrayCredentials(options: object, reads: readonly string[], advice: string): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || reads.includes(name) || !PROTECTS.test(bareName(name))) continue;
    throw usageError(`${name} is not a valid option and would not protect anything; ${advice}`);
  }
}
