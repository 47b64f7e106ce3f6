/** A name in lower case and without separators, so that `RAFT_TOKEN`, `raft-token` and `raftToken` are equal. */
export function bareName(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, "");
}
