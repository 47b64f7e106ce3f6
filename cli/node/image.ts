import { usageError } from "../../shared/config/usage-error.ts";

/**
 * For a node that would be protected: throws a usage error inside the image of deploy/Dockerfile. Protection trusts a caller's
 * address, and rootless Podman and sidecars make every caller look local. `remedy` names the command's alternatives.
 */
export function refuseProtectedInImage(env: { readonly RAFT_IN_IMAGE?: string }, remedy: string): void {
  if (!env.RAFT_IN_IMAGE) return;
  throw usageError(`in a container, a node cannot tell which machine a caller is on: ${remedy}`);
}
