import type { Account } from "./account.ts";
import { explain } from "./explain.ts";
import type { PolicyStatement } from "./policies.ts";
import { operatorStatements } from "./policies.ts";

/**
 * Matches the actions of AWS services that have no dry runs. Their permissions are checked with IAM's policy simulator
 * instead.
 */
const SIMULATED = /^(?:iam|s3|ssm):/;

/**
 * Uses IAM's policy simulator to check the operator's permissions in services without dry runs. Resolves with the user's or
 * role's ARN, the number of checked actions, and the denied actions. If the simulation is unavailable, resolves with the
 * reason.
 */
export async function simulateOperator(account: Account, instanceProfile?: string) {
  const source = policySource(account);
  if (source === null) return `cannot run an IAM simulation for ${account.caller}`;
  const denied = new Set<string>();
  let asked = 0;
  // With a given profile, IAM is needed only to pass its role, and the trial launch checks that.
  const isNeeded = ({ Action }: PolicyStatement): boolean =>
    instanceProfile === undefined || !many(Action).some((action) => action.startsWith("iam:"));
  try {
    for (const statement of operatorStatements(account).filter(isSimulated).filter(isNeeded)) {
      asked += many(statement.Action).length;
      for (const action of await deniedOf(account, source, statement)) denied.add(action);
    }
  } catch (error) {
    // Return the error's message without retrying, because this permission check is optional: a cluster can be created
    // without it.
    return explain(error, {
      action: "iam:SimulatePrincipalPolicy",
      cluster: account.cluster,
      region: account.region,
    }).message;
  }
  return { source, asked, denied: [...denied] };
}

/**
 * Selects the statements about the cluster's own resources, except those with a policy variable, which the simulator cannot
 * resolve. Other checks cover the rest.
 */
function isSimulated({ Action, Resource }: PolicyStatement): boolean {
  return (
    many(Action).every((action) => SIMULATED.test(action)) &&
    many(Resource).every((resource) => resource !== "*" && !resource.includes("${"))
  );
}

async function deniedOf(account: Account, source: string, statement: PolicyStatement): Promise<string[]> {
  const { Action, Resource, Condition } = statement;
  // The simulator assumes no region. Without one, an organization that allows only some regions denies every action.
  const keys = { "aws:RequestedRegion": account.region, ...Condition?.StringEquals };
  const context = Object.entries(keys).map(([ContextKeyName, values]) => ({
    ContextKeyName,
    ContextKeyType: "string" as const,
    ContextKeyValues: many(values).slice(0, 1),
  }));
  const pages = account.clients.iam.paginateSimulatePrincipalPolicy({
    PolicySourceArn: source,
    ActionNames: [...many(Action)],
    // The simulator does not accept patterns, so pass a resource name that matches the pattern.
    ResourceArns: many(Resource).map((resource) => resource.replace("*", "any")),
    ContextEntries: context,
  });
  return (await Array.fromAsync(pages))
    .flatMap(({ EvaluationResults = [] }) => EvaluationResults)
    .filter(({ EvalDecision }) => EvalDecision !== "allowed")
    .map(({ EvalActionName = "" }) => EvalActionName);
}

/** The user, or the role behind a session, whose policies IAM is to evaluate. Null for any other caller. */
function policySource({ caller, id, partition }: Account): string | null {
  if (/:iam::\d+:user\//.test(caller)) return caller;
  const role = /:assumed-role\/([^/]+)\//.exec(caller)?.[1];
  // Rebuild the role's ARN from its name. This is wrong for a role with a path, such as role/team/admin, because an
  // assumed-role ARN omits the path. IAM then reports that the role does not exist.
  return role === undefined ? null : `arn:${partition}:iam::${id}:role/${role}`;
}

function many(value: string | readonly string[]): readonly string[] {
  return typeof value === "string" ? [value] : value;
}
