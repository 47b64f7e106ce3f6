import { RaftLiteError } from "../../../shared/errors.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import { showHealth } from "../nodes/health.ts";

export interface CommandOptions extends CommonOptions {
  readonly words: readonly string[];
}

/** `raft-lite ec2 command "SET x=5"`: sends one command to the leader, or to any node that answers. */
export function command(options: CommandOptions, tools: Tools): Promise<number> {
  // Turn off the context's JSON output, because with `--json` the node's own response is printed instead.
  return DeployContext.run({ ...options, json: false, quiet: true }, tools, async (context) => {
    const { nodes, view } = await showHealth(context, await context.existing());
    const answering = nodes.filter(({ status }) => status !== null);
    const chosen = answering.find(({ id }) => id === view.leader?.node) ?? answering[0];
    if (chosen?.url == null) {
      throw new RaftLiteError(
        "unreachable",
        `no node is reachable (${nodes.map(({ id, reason }) => `${id}: ${reason}`).join(", ")}): ` +
          `if your IP address has changed, run \`${context.commandLine("authorize")}\``,
      );
    }
    await tools.sendCommand(chosen.url, options.words.join(" "), {
      token: context.token,
      json: options.json ?? false,
    });
    return 0;
  });
}
