import type { Command } from "commander";
import type { NodeTrace } from "../../shared/node/observe/events.ts";
import { namesNonMember } from "../../shared/protocol/released-texts.ts";
import { removalLine } from "../support/terminal/shell-text.ts";
import { nodeLine } from "./node-line.ts";
import type { ProcessSettings } from "./process-settings.ts";

/** Advice for the user when the peer lists do not match the cluster's members. */

/**
 * Returns advice for a node that has bootstrapped a single-node cluster, but now has a peer list or is in another node's
 * peer list.
 */
export function aloneLines({ id, dataDirectory, peers }: ProcessSettings): string[] {
  const again = peers.length > 0 ? "the same line" : "--peers";
  return [
    `${id} was first started without --peers, so ${dataDirectory} holds a cluster of ${id} alone. A peer list adds no member to it`,
    `To keep the data of ${id}, start the other nodes with empty directories, and with --join in place of --peers`,
    `To discard the data of ${id} and start afresh with ${again}, first stop this process and run: ${removalLine(dataDirectory)}`,
  ];
}

/** Returns advice for a node whose peers already form a cluster without it, or null if `trace` reports something else. */
export function joinLine(trace: NodeTrace, { id, joins }: ProcessSettings, command: Command): string | null {
  if (trace.type !== "refused" || trace.address === null || joins !== null) return null;
  if (!namesNonMember(trace.message, id)) return null;
  const line = nodeLine(command, { "--peers": null, "--join": trace.address });
  return `To add ${id} to that cluster, stop this process and run: ${line}`;
}
