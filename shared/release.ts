/** The version in package.json, which a Worker or a bundled program cannot read. A test keeps the two the same. */
export const RELEASE = "0.14.0";

/** The oldest release that may run in one cluster with this one. The data of all releases still opens. */
export const OLDEST_PEER = "0.13";

/** Whether a node of this release may be a peer. Releases before 0.4 do not report theirs. */
export function mayBePeer(release: string | undefined): boolean {
  return release !== undefined && !/^0\.(\d|1[0-2])\./.test(release);
}
