import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_DATA_DIRECTORY, DEFAULT_PORT, LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { fieldsOf, parseJson } from "../../../shared/util/json.ts";
import { isLocked, lockUntilExit } from "../process/process-lock.ts";

/**
 * The nodes that a command calls when it is given no address. Ports after the first are used only while `start` provably
 * runs its nodes on them. Otherwise a write could reach another cluster.
 */

/** Records the number of nodes in the directory of `start`. */
export const CLUSTER_FILE = "cluster.json";
/** `start` holds a lock on this file while it runs on the default host and port. */
const LOCK_FILE = "default-ports.lock";

/** Lets commands find all nodes of this `start`, if it uses the default host and port. */
export function announceCluster(directory: string, host: string, firstPort: number): void {
  if (host !== LOCAL_HOST || firstPort !== DEFAULT_PORT) return;
  try {
    lockUntilExit(join(directory, LOCK_FILE));
  } catch {
    // Commands then call only the first node. The nodes report an unusable directory themselves.
  }
}

/** Returns the addresses of all nodes of a `start` that runs in the current directory, or else only the default address. */
export function defaultAddresses(): string[] {
  const lock = join(DEFAULT_DATA_DIRECTORY, LOCK_FILE);
  const length = existsSync(lock) && isLocked(lock) ? countNodes() : 1;
  return Array.from({ length }, (_, at) => `${LOCAL_HOST}:${DEFAULT_PORT + at}`);
}

function countNodes(): number {
  const file = join(DEFAULT_DATA_DIRECTORY, CLUSTER_FILE);
  const { nodes } = fieldsOf(existsSync(file) ? parseJson(readFileSync(file)) : null);
  return typeof nodes === "number" ? nodes : 1;
}
