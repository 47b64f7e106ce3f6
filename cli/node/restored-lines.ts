import type { Command } from "commander";
import { parsePeers } from "../../ec2-node/options/peers.ts";
import type { Joiner } from "../../ec2-node/restored/joiners.ts";
import { emptyDirectoryFor, hostOf } from "../../ec2-node/restored/joiners.ts";
import { RestoredStartError } from "../../ec2-node/restored/restored-start.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { print } from "../support/terminal/output.ts";
import { whereItRuns } from "../support/terminal/shell-text.ts";
import type { Changes } from "./node-line.ts";
import { nodeLine } from "./node-line.ts";
import type { ProcessSettings } from "./process-settings.ts";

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
  const cause = `raft-lite: ${node.dataDirectory} was restored from a backup, and is a cluster of its own`;
  const line = (changes: Changes) => `  ${nodeLine(command, changes)}`;
  const alone = line({ "--peers": null, "--join": null, "--replace": null, "--learner": null });
  if (joiners.length === 0) {
    return [
      `${cause}: it cannot join another one.`,
      "A node joins with an empty directory, and gets the data from the cluster:",
      line({ "--data-dir": emptyDirectoryFor(node.id, node) }),
      "Only if no other node was started from the backup, start the new cluster here:",
      alone,
    ];
  }
  return [
    `${cause}: --peers names nodes that are no members of it.`,
    "Start one restored node without --peers. If several nodes print these lines, follow those of one only:",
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
