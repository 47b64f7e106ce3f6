import type { Command } from "commander";
import { DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { listItems } from "../../shared/config/lists.ts";
import { assessCluster, assessDisks, clusterTable, statusVerdict } from "../support/cluster-view.ts";
import type { NodeReport } from "../support/node-report.ts";
import { reportOf } from "../support/node-report.ts";
import { print } from "../support/output.ts";
import { readToken, TOKEN_FLAG } from "../support/secrets.ts";
import { callingCommand, DEFAULT_URL, readNodeUrl } from "../support/trusted-ca.ts";

const TIMEOUT_MS = 2000;

/** `raft-lite status`: shows the leader, the followers, and nodes that do not answer. Exit code 1 when writes cannot commit. */
export function statusCommand(): Command {
  return callingCommand("status")
    .description(
      "show the nodes of a cluster; exit code 1 when writes cannot commit, or the nodes are of different clusters",
    )
    .argument("[url...]", `nodes to ask (default: ${DEFAULT_URL} and the peers it names)`)
    .option(...TOKEN_FLAG)
    .option("--json", "print JSON")
    .action(async (words: string[], flags: { tokenFile?: string; json?: boolean }) => {
      const token = readToken(flags.tokenFile);
      const urls = new Set(listItems(words));
      const ask = (url: string) => reportOf(url, token, TIMEOUT_MS);
      const reports =
        urls.size > 0
          ? await Promise.all([...urls].map((text) => ask(readNodeUrl("status", text))))
          : await discover(ask);
      const view = assessCluster(reports);
      const { summary, exitCode } = statusVerdict(reports);
      const writesRefused = assessDisks(reports)?.writesRefused ?? false;
      const lines = flags.json
        ? [
            JSON.stringify({
              quorum: view.quorum,
              leader: view.leader?.node ?? null,
              writesRefused,
              summary,
              nodes: reports,
            }),
          ]
        : [...clusterTable(reports), summary];
      print(lines);
      process.exitCode = exitCode;
    });
}

/**
 * Asks the first node of `start` and the peers it names. When that node is away, the next two are asked for the peers,
 * so that `status` works also after the first node has failed.
 */
async function discover(ask: (url: string) => Promise<NodeReport>): Promise<NodeReport[]> {
  const local = (port: number) => readNodeUrl("status", `${LOCAL_HOST}:${port}`);
  const first = await ask(local(DEFAULT_PORT));
  let known = first;
  for (let port = DEFAULT_PORT + 1; known.status === null && port <= DEFAULT_PORT + 2; port++) {
    known = await ask(local(port));
  }
  if (known.status === null) return [first];
  const found = known === first ? [first] : [first, known];
  const others = known.status.peers.filter(({ address }) => !found.some(({ url }) => url === address));
  return [...found, ...(await Promise.all(others.map(({ address }) => ask(address))))];
}
