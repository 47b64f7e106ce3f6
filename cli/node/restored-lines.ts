import type { Command } from "commander";
import { peerRouteGuard } from "../../ec2-node/options/peer-routes.ts";
import { parsePeers } from "../../ec2-node/options/peers.ts";
import type { Joiner } from "../../ec2-node/restored/joiners.ts";
import { emptyDirectoryFor, hostOf } from "../../ec2-node/restored/joiners.ts";
import { RestoredStartError } from "../../ec2-node/restored/restored-start.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { print } from "../support/terminal/output.ts";
import { whereItRuns } from "../support/terminal/shell-text.ts";
import type { Changes } from "./node-line.ts";
import { nodeLine, SECRET_FILE, SHARE_SECRET } from "./node-line.ts";
import type { ProcessSettings } from "./process-settings.ts";
import { guardingOf } from "./process-settings.ts";

/**
 * Explains why a node cannot start from a restored directory with the given flags, and prints the shell commands to use
 * instead. Returns the exit code. Rethrows any other error.
 */
export function explainRestored(error: unknown, command: Command, node: ProcessSettings): number {
  if (!(error instanceof RestoredStartError)) throw error;
  print(restoredLines(command, node, error.joiners), process.stderr);
  return 1;
}

function restoredLines(command: Command, node: ProcessSettings, joiners: readonly Joiner[]): string[] {
  const cause = `raft-lite: ${node.dataDirectory} was restored from a backup and forms a separate cluster`;
  const isProtected = node.isProtected === true || peerRouteGuard(guardingOf(node)) === "protected";
  const needsSecret =
    isProtected && node.secret === null && joiners.some(({ machine }) => !isLoopback(machine));
  const line = (changes: Changes) =>
    `  ${nodeLine(command, { ...changes, ...(needsSecret && { "--secret-file": SECRET_FILE }) })}`;
  const alone = line({ "--peers": null, "--join": null, "--replace": null, "--learner": null });
  if (joiners.length === 0) {
    return [
      `${cause}, so it cannot join another one.`,
      "To join, start with an empty directory. The node will get its data from the cluster:",
      line({ "--data-dir": emptyDirectoryFor(node.id, node) }),
      "Or start the new cluster here, but only if no other node was started from this backup:",
      alone,
    ];
  }
  return [
    `${cause}, but --peers lists nodes that are not its members.`,
    ...(needsSecret ? [SHARE_SECRET] : []),
    "Start one restored node without --peers. If several nodes print these instructions, follow only one node's:",
    alone,
    ...joiners.flatMap((joiner) => [
      `Then on ${joiner.machine}${isLoopback(joiner.machine) ? "" : whereItRuns()}, with an empty directory:`,
      line(changesFor(joiner, command, node)),
    ]),
  ];
}

function changesFor(joiner: Joiner, command: Command, node: ProcessSettings): Changes {
  // Derive the joining node's paths from this node's paths by swapping the id: certs/A.pem becomes certs/B.pem.
  const ownName = new RegExp(`(?<![A-Za-z0-9])${node.id}(?![A-Za-z0-9])`, "g");
  const renamed = (path: string | undefined) => path?.replace(ownName, joiner.id) ?? null;
  const { trace, tlsCert, tlsKey } = command.opts<Record<string, string | undefined>>();
  const listed = parsePeers(command.getOptionValue("peers") as string[]);
  const ownEntry = listed.find(
    ({ address }) => !node.peers.some((peer) => peer.address === address),
  )?.address;
  const isReached = ownEntry !== undefined && isLoopback(hostOf(ownEntry)) === isLoopback(joiner.machine);
  return {
    "--id": joiner.id,
    "--port": joiner.port,
    "--client-port": joiner.clientPort,
    "--peers": null,
    "--join": isReached ? ownEntry : joiner.join,
    ...(joiner.host !== node.host && { "--host": joiner.host }),
    "--data-dir": joiner.dataDirectory,
    "--advertise": joiner.advertise,
    "--tls-cert": renamed(tlsCert),
    "--tls-key": renamed(tlsKey),
    "--audit-log": null,
    "--trace": trace === "off" ? trace : null,
  };
}
