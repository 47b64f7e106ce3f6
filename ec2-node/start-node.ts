// Loaded with the package, so that it captures the real timers before a test installs fake ones.
import "./defer.ts";
import { RaftLiteError } from "../shared/errors.ts";
import type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
import type { KeyValueStore } from "../shared/store/key-value-store.ts";
import type { HostedNode } from "./hosted-node.ts";
import { nodeVersionProblem } from "./node-version.ts";
import type { StartNodeOptions } from "./start-node-options.ts";

export type { HostedNode };

/**
 * Starts a cluster node in this process, including its storage in `dataDir`, HTTP server, timers and `stateMachine`.
 * Resolves once the node is listening. `execute` and `read` wait for a leader automatically.
 *
 * Throws a RaftLiteError with a one-line message. Invalid options cause `wrong-usage`, `bad-tls-file` or `bad-credential`.
 * Problems on this machine cause `port-in-use` (or a similar code), `directory-in-use`, `directory-unusable`,
 * `storage-damaged`, `restored-directory` or `runtime-too-old`.
 *
 * @example
 * const node = await startNode({ id: "A", port: 9001, peers: ["B=127.0.0.1:9002", "C=127.0.0.1:9003"], dataDir: "data/A" });
 * process.once("SIGTERM", () => node.stop());
 */
export async function startNode<Machine extends StateMachine = KeyValueStore>(
  options: StartNodeOptions<Machine>,
): Promise<HostedNode<Machine>> {
  const problem = nodeVersionProblem();
  if (problem !== null) throw new RaftLiteError("runtime-too-old", problem);
  // Loaded only now, because an older Node would fail on its syntax and imports before the check.
  const { startHostedNode } = await import("./hosted-node.ts");
  return startHostedNode(options);
}
