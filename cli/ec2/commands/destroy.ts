import { discover } from "../aws/discover.ts";
import { poll } from "../aws/pace.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { FoundResources } from "../plan/model.ts";
import { CLUSTER_TAG } from "../plan/names.ts";
import { planDestroy } from "../plan/plan.ts";
import { upWords } from "../preflight/advice.ts";

const GONE_WITHIN_MS = 30_000;

export interface DestroyOptions extends CommonOptions {
  readonly deleteData?: boolean;
  readonly yes?: boolean;
}

/** `raft-lite ec2 destroy`: deletes all resources with the cluster's tag; data volumes only with `deleteData`. */
export function destroy(options: DestroyOptions, tools: Tools): Promise<number> {
  const { deleteData = false } = options;
  return DeployContext.run(options, tools, async (context) => {
    const { account } = context;
    const found = await context.discover();
    // The record will be gone, so the line that reuses the volumes repeats its settings.
    const upAgain = !deleteData && found.record !== null ? await upWords(account, found.record) : "up";
    const steps = planDestroy(found, deleteData);
    if (steps.length > 0) {
      context.say(`Resources of cluster ${account.cluster} in ${account.region}, account ${account.id}:`);
      context.show(steps);
      if (!deleteData && found.volumes.length > 0) {
        context.say(
          `    ${found.volumes.length} data volumes will be kept (pass --delete-data to delete them too)`,
        );
      }
      if (!(await context.mayGoOn("Delete these resources?", options.yes))) return 1;
      const again = context.commandLine(deleteData ? "destroy --delete-data" : "destroy");
      await context.apply(found, steps, `Run \`${again}\` to resume.`);
    }
    // AWS may list deleted resources for a while, so this polls until nothing is left or the timeout passes.
    const until = (left: FoundResources): boolean => planDestroy(left, deleteData).length === 0;
    const pollUntilGone = () =>
      poll(account.pace, () => discover(account, found.record?.instanceProfile), {
        withinMs: GONE_WITHIN_MS,
        until,
      });
    const left = await context.progress.task("check for remaining resources", pollUntilGone);
    const volumes = left.volumes.map(({ id, node, zone, sizeGb }) => ({ id, node, zone, sizeGb }));
    const kept = deleteData ? [] : volumes;
    const remaining = planDestroy(left, deleteData);
    for (const { id, node, zone, sizeGb } of kept) {
      context.say(
        `kept: data volume ${id} (${node ?? "unassigned"}, ${sizeGb} GB, ${zone}); \`${context.commandLine(upAgain)}\` reuses it`,
      );
    }
    const keepsTokens = kept.length > 0 && left.tokens !== undefined;
    if (keepsTokens) context.say(`kept: the tokens (SSM parameter ${account.names.tokens})`);
    context.show(remaining);
    const isLeft = `nothing tagged ${CLUSTER_TAG}=${account.cluster} is left${kept.length > 0 ? " except the data volumes" : ""}${keepsTokens ? " and the tokens" : ""}`;
    if (remaining.length > 0) context.say("The resources above still exist. Run the command again.");
    else context.say(steps.length === 0 ? `nothing to do: ${isLeft}` : isLeft);
    context.document({
      region: account.region,
      steps: context.stepsDocument(steps),
      kept: volumes,
      left: context.stepsDocument(remaining),
    });
    return remaining.length === 0 ? 0 : 1;
  });
}
