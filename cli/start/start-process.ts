import { OUTPUT_BUFFER_BYTES } from "../../ec2-node/defaults.ts";
import { announceCluster } from "../support/cluster/default-cluster.ts";
import { onStopSignals } from "../support/process/stop-signals.ts";
import { LineOutput } from "../support/terminal/line-output.ts";
import { firstWriteLines, quoted, removalLine } from "../support/terminal/shell-text.ts";
import { openStdout } from "../support/terminal/stdout.ts";
import { claimClusterDirectory } from "./cluster-directory.ts";
import { awaitFreePlace } from "./free-place.ts";
import { LocalCluster } from "./local-cluster.ts";
import type { StartLine } from "./start-line.ts";
import type { StartOptions } from "./start-options.ts";
import { droppedText, startScreen } from "./start-screen.ts";

/** A node that has not stopped after this time is killed, which loses no data. A normal stop takes at most two seconds. */
const STOP_WITHIN_MS = 2500;
/** The time that a slow terminal or reader gets for the last lines. */
const FLUSH_WITHIN_MS = 5000;

/** Runs a cluster on this machine until it is stopped. Resolves with the exit code. Throws when it cannot start. */
export async function runStartProcess(options: StartOptions, line: StartLine): Promise<number> {
  const { nodes } = options;
  await awaitFreePlace(options, line);
  claimClusterDirectory(options.dataDirectory, nodes.length, line);
  announceCluster(options.dataDirectory, options.host, nodes[0]!.port);

  const stdout = openStdout();
  const output = new LineOutput(stdout, OUTPUT_BUFFER_BYTES, droppedText);
  for (const text of introduction(options)) output.write(text);
  const screen = startScreen(stdout, output, nodes);
  const cluster = new LocalCluster(options, screen);
  const kill = () => cluster.kill();
  const hurried = Promise.withResolvers<void>();
  onStopSignals(
    () => {
      screen.freezeTable();
      cluster.stop();
      setTimeout(kill, STOP_WITHIN_MS);
    },
    () => {
      kill();
      hurried.resolve();
    },
  );

  const code = await cluster.ended;
  screen.close();
  await Promise.race([output.flush(FLUSH_WITHIN_MS), hurried.promise]);
  return code;
}

function introduction({ nodes, dataDirectory }: StartOptions): string[] {
  const first = nodes[0]!;
  const second = nodes[1] ?? first;
  const tries = [...firstWriteLines(first.url), `curl ${quoted(`${second.url}/status`)}`];
  return [
    `Starting ${nodes.length === 1 ? "1 node" : `${nodes.length} nodes`} (data in ${dataDirectory}). Press Ctrl+C to stop.`,
    ...nodes.map(({ id, url }) => `  ${id}  ${url}`),
    `Web UI:  ${first.url}/`,
    ...tries.map((line, at) => `${at === 0 ? "Try:" : "    "}     ${line}`),
    `Reset:   press Ctrl+C, then run ${removalLine(dataDirectory)}`,
    "",
  ];
}
