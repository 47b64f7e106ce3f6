import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { hostOf } from "../../ec2-node/restored/joiners.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { removalLine } from "../support/terminal/shell-text.ts";
import type { ProcessSettings } from "./process-settings.ts";

type AdviceSettings = Pick<ProcessSettings, "dataDirectory" | "joins" | "secret" | "token" | "tlsSettings">;

/** What a node writes to its data directory. */
const OWN_FILE = /^(raft\..+|trace)$/;

/**
 * Returns advice on how to discard a restarted node's data, or null if no advice is safe. Only a local trial cluster gets
 * the advice: elsewhere the data may be needed, and a cluster rejects a single member that has lost its data.
 */
export function resetAdvice(
  { dataDirectory, joins, secret, token, tlsSettings }: AdviceSettings,
  peers: readonly string[],
  isSupervised: boolean,
): string | null {
  const isGuarded = secret !== null || token !== null || Boolean(tlsSettings);
  if (isGuarded || joins !== null || !peers.every((peer) => isLoopback(hostOf(peer)))) return null;
  if (isSupervised) {
    // cluster.json marks the directory of a `raft-lite start` cluster. Suggest the same removal command that `start` has
    // printed.
    const cluster = dirname(dataDirectory);
    return existsSync(join(cluster, "cluster.json"))
      ? `To start afresh: CTRL+C, then ${removalLine(cluster)}`
      : null;
  }
  if (!readdirSync(dataDirectory).every((name) => OWN_FILE.test(name))) return null;
  const steps =
    peers.length === 0 ? "stop this node and run" : "stop all nodes and delete the data of each, here with";
  return `To start afresh, ${steps}: ${removalLine(dataDirectory)}`;
}
