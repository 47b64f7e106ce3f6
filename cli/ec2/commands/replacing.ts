import { RaftLiteError } from "../../../shared/errors.ts";
import { requireOffered } from "../aws/network.ts";
import { instancePolicy } from "../aws/policies.ts";
import type { CommonOptions, DeployContext } from "../context/deploy-context.ts";
import type { ClusterRecord, DeployedCluster, FoundResources } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { planUp } from "../plan/plan.ts";
import type { DeployStep } from "../plan/steps.ts";

/** What `replace` with and without `--keep-id` have in common. */

export interface ReplaceOptions extends CommonOptions {
  readonly node: string;
  /** The node's data is damaged: replace it with a new node, as if the volume were gone. */
  readonly newNode?: boolean;
  /** The node's data is lost or damaged: it comes back with its id, its addresses and an empty volume. */
  readonly keepId?: boolean;
  readonly instanceType?: string | undefined;
  readonly yes?: boolean;
  /** Replaces the node even if the others have no majority without it. With `keepId`: even if the node is healthy. */
  readonly force?: boolean;
  /** Seconds to wait for the node. Defaults to USUAL_WAIT_SECONDS, or to 0 if no node responded before the replacement. */
  readonly wait?: number | undefined;
}

export const USUAL_WAIT_SECONDS = 300;

/** Returns the words that repeat a `replace`. They keep its flags, because it may have stopped before it recorded anything. */
export function replaceWords({ node, newNode, keepId, force, instanceType }: ReplaceOptions): string {
  const flags = [
    newNode && "--new-node",
    keepId && "--keep-id",
    force && "--force",
    instanceType && `--instance-type ${instanceType}`,
  ];
  return ["replace", node.toUpperCase(), ...flags].filter(Boolean).join(" ");
}

/**
 * Plans the steps of `ec2 up` for `nodes` and for the cluster's shared resources. Steps for other nodes are omitted, and
 * left to a later `ec2 up`.
 */
export function stepsFor(
  { account }: DeployContext,
  record: ClusterRecord,
  found: FoundResources,
  nodes: NodeName[],
  rejoining?: NodeName,
): DeployStep[] {
  const { steps } = planUp(
    {
      record,
      clientCidrs: null,
      rolePolicy: instancePolicy(account, record),
      rejoining,
      region: account.region,
      line: account.commandLine,
    },
    found,
  );
  return steps.filter((step) => !("node" in step) || nodes.some((node) => node === step.node));
}

export async function withInstanceType(
  context: DeployContext,
  record: ClusterRecord,
  node: NodeName,
  instanceType: string | undefined,
): Promise<ClusterRecord> {
  if (instanceType === undefined || instanceType === record.instanceType) return record;
  await requireOffered(context.account, instanceType, record.nodes);
  context.say(
    `note: the cluster's instance type changes to ${instanceType}; the other nodes switch to it when they are replaced after ${node}`,
  );
  return { ...record, instanceType };
}

/** Throws if another node is being replaced. Two concurrent replacements, perhaps by two users, could lose the majority. */
export function refuseSecondReplacement(
  context: DeployContext,
  node: NodeName,
  { interfaces, record }: DeployedCluster,
): void {
  const marked = interfaces.filter(({ replaced }) => replaced !== null).map((one) => one.node);
  const other = record.nodes.find(
    ({ id, rejoin }) => id !== node && (marked.includes(id) || rejoin?.stage === "asked"),
  );
  if (other === undefined) return;
  const words = `replace ${other.id}${other.rejoin?.stage === "asked" ? " --keep-id" : ""}`;
  throw new RaftLiteError(
    "replacement-under-way",
    `${other.id} is being replaced: wait for it, resume with \`${context.commandLine(words)}\` if that was interrupted, or use --force`,
  );
}
