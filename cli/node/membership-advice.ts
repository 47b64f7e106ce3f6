import type { Command } from "commander";
import { namesNonMember } from "../../shared/protocol/released-texts.ts";
import type { NodeEvent, NodeTrace } from "../../shared/replica/observe/events.ts";
import { removalLine } from "../support/terminal/shell-text.ts";
import { nodeLine } from "./node-line.ts";
import type { ProcessSettings } from "./process-settings.ts";

/** Advice for the user when the peer lists do not match the cluster's members. */

/** Nodes that are started together have usually found each other by then. */
const FIRST_WAIT_MS = 1000;
const ENDS_FIRST_WAIT = ["resumed", "candidate", "follows", "term", "refused", "notice", "stopping"];

/**
 * Returns advice for a node that has bootstrapped a single-node cluster, but now has a peer list or is in another node's
 * peer list.
 */
export function aloneLines({ id, dataDirectory, peers }: ProcessSettings): string[] {
  const again = peers.length > 0 ? "the same line" : "--peers";
  return [
    `${id} was first started without --peers, so ${dataDirectory} holds a single-node cluster. Adding --peers later does not add members`,
    `To keep the data of ${id}, start the other nodes with empty directories, and with --join instead of --peers`,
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

/** Returns a listener that explains the silence of a new node whose peers are not running yet. */
export function explainFirstWait(
  { peers }: ProcessSettings,
  notify: (line: string) => void,
): (trace: NodeEvent["trace"]) => void {
  let timer: NodeJS.Timeout | undefined;
  return ({ type }) => {
    if (ENDS_FIRST_WAIT.includes(type)) clearTimeout(timer);
    if (type !== "started") return;
    const line = `Waiting to form a cluster with ${peers.map(({ address }) => address).join(", ")}`;
    timer = setTimeout(() => notify(line), FIRST_WAIT_MS).unref();
  };
}
