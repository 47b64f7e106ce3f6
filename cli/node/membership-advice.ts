import type { Command } from "commander";
import type { NodeTrace } from "../../shared/node/observe/events.ts";
import { namesNonMember } from "../../shared/protocol/released-texts.ts";
import { removalLine } from "../support/shell-text.ts";
import { nodeLine } from "./node-line.ts";
import type { ProcessSettings } from "./process-settings.ts";

/** What to type when the peer lists and the members disagree. */

/** For a node that has founded a cluster alone, and now lists other nodes or is listed by them. */
export function aloneLines({ id, dataDirectory, peers }: ProcessSettings): string[] {
  const again = peers.length > 0 ? "the same line" : "--peers";
  return [
    `${id} was first started without --peers, so ${dataDirectory} holds a cluster of ${id} alone. A peer list adds no member to it`,
    `To keep the data of ${id}, start the other nodes with empty directories, and with --join in place of --peers`,
    `To discard the data of ${id} and start afresh with ${again}, first stop this process and run: ${removalLine(dataDirectory)}`,
  ];
}

/** For a node that lists a cluster which is complete without it. null: the trace is about something else. */
export function joinLine(trace: NodeTrace, { id, joins }: ProcessSettings, command: Command): string | null {
  if (trace.type !== "refused" || trace.address === null || joins !== null) return null;
  if (!namesNonMember(trace.message, id)) return null;
  const line = nodeLine(command, { "--peers": null, "--join": trace.address });
  return `To add ${id} to that cluster, stop this process and run: ${line}`;
}
