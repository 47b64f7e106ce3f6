import type { Command } from "commander";
import { DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { callingCommand, givenToken, givenUrls } from "../support/cluster/cluster-flags.ts";
import { assessCluster, assessDisks, clusterTable, statusVerdict } from "../support/cluster/cluster-view.ts";
import { withOtherMembers } from "../support/cluster/discover-cluster.ts";
import type { NodeReport } from "../support/cluster/node-report.ts";
import { reportOf } from "../support/cluster/node-report.ts";
import { readNodeUrl } from "../support/cluster/trusted-ca.ts";
import { print } from "../support/terminal/output.ts";

const TIMEOUT_MS = 2000;

/** `raft-lite status`: shows the leader, the followers, and nodes that do not answer. Exit code 1 when writes cannot commit. */
export function statusCommand(): Command {
  return callingCommand("status", `${LOCAL_HOST}, ports ${DEFAULT_PORT} to ${DEFAULT_PORT + 2}`)
    .summary("show the status of each node")
    .description(
      "show the status of each node; exits with 1 if writes cannot commit or the nodes belong to different clusters",
    )
    .argument("[url...]", "nodes to query, same as --url; one is enough to discover all members")
    .option("--json", "print JSON")
    .action(async (words: string[], flags: { json?: boolean }, command: Command) => {
      const token = givenToken(command);
      const urls = givenUrls(command, words);
      const ask = (url: string) => reportOf(url, token, TIMEOUT_MS);
      const given = urls.length > 0 ? await Promise.all(urls.map(ask)) : await askLocalNodes(ask);
      const all = await withOtherMembers(given, token, TIMEOUT_MS);
      // The nodes that the user named come first, in order, because scripts look them up by position.
      const reports = [...given, ...all.filter((report) => !given.includes(report))];
      const view = assessCluster(reports);
      const { summary, exitCode } = statusVerdict(reports);
      const writesRefused = assessDisks(reports)?.writesRefused ?? false;
      const lines = flags.json
        ? [
            JSON.stringify({
              quorum: view.isUnknown ? null : view.quorum,
              leader: view.leader?.node ?? null,
              writesRefused,
              summary,
              nodes: reports,
            }),
          ]
        : [...clusterTable(reports, { hasVersions: true }), summary];
      print(lines);
      process.exitCode = exitCode;
    });
}

/** Queries the first default port of `start`. If that node does not respond, tries the next two ports. */
async function askLocalNodes(ask: (url: string) => Promise<NodeReport>): Promise<NodeReport[]> {
  const local = (port: number) => readNodeUrl("status", `${LOCAL_HOST}:${port}`);
  const first = await ask(local(DEFAULT_PORT));
  const isSilent = (report: NodeReport) => report.status === null && !report.isDenied;
  let known = first;
  for (let port = DEFAULT_PORT + 1; isSilent(known) && port <= DEFAULT_PORT + 2; port++) {
    known = await ask(local(port));
  }
  return known === first || isSilent(known) ? [first] : [first, known];
}
