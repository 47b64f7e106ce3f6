import { isUsageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { Account } from "../aws/account.ts";
import { findRecord } from "../aws/discover.ts";
import { operatorPolicy } from "../aws/policies.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { DoctorCheck } from "../preflight/doctor.ts";
import { examine } from "../preflight/doctor.ts";
import type { RequestedCluster } from "../preflight/wanted.ts";

export interface DoctorOptions extends CommonOptions {
  readonly requested: RequestedCluster;
  /** Print only the operator's IAM policy. */
  readonly policy?: boolean;
}

/** Stands for the role of a given instance profile. Its name is not looked up, because the account may hide IAM. */
const GIVEN_ROLE = "ROLE";

const INTRODUCTION = "Minimum IAM policy for these commands (doctor --policy prints only the policy):";

/**
 * `raft-lite ec2 doctor`: checks the credentials, region, quotas and permissions that a cluster needs. Changes nothing.
 * If a check fails, prints the required IAM policy and exits with 1.
 */
export async function doctor(options: DoctorOptions, tools: Tools): Promise<number> {
  const { name: cluster, requested } = options;
  const checks: DoctorCheck[] = [];
  const people = options.json || options.policy ? tools.stderr : tools.stdout;
  const report = (check: DoctorCheck): void => {
    checks.push(check);
    if (!options.policy) people.write(`${checkLine(check)}\n`);
  };
  let { region } = options;
  let account: Account | null = null;
  // The first check: whose credentials these are, and for which region.
  try {
    const clients = await tools.openClients(region);
    region = clients.region;
    account = await Account.open(clients, tools.pace, cluster);
    report({ name: "credentials", verdict: "ok", text: `${account.caller}, account ${account.id}` });
  } catch (error) {
    if (!(error instanceof RaftLiteError)) throw error;
    const name = error.code === "region-unknown" || isUsageError(error) ? "region" : "credentials";
    report({ name, verdict: "failed", text: error.message });
  }
  if (account !== null && !options.policy) await examine(account, requested, report);
  const hasFailed = checks.some(({ verdict }) => verdict === "failed");
  if (!hasFailed && !options.policy && !options.json) return 0;
  const place = account ?? { id: "ACCOUNT", region: region ?? "REGION", partition: "aws", cluster };
  // A record that cannot be read has been reported above, and must not keep the policy from being printed.
  const profile =
    requested.instanceProfile ?? (account && (await findRecord(account).catch(() => null)))?.instanceProfile;
  const policy = operatorPolicy(place, profile && GIVEN_ROLE);
  if (profile !== undefined) {
    people.write(`note: in the policy, replace ${GIVEN_ROLE} with the role of ${profile}\n`);
  }
  if (options.policy) {
    if (account === null) {
      const missing = region === undefined ? "ACCOUNT and REGION" : "ACCOUNT";
      people.write(`note: fill in ${missing} yourself: ${checks[0]?.text ?? ""}\n`);
    }
    tools.stdout.write(`${policy}\n`);
    return 0;
  }
  if (options.json) tools.stdout.write(`${JSON.stringify({ checks, policy: JSON.parse(policy) })}\n`);
  else tools.stdout.write(`\n${INTRODUCTION}\n${policy}\n`);
  return hasFailed ? 1 : 0;
}

const VERDICT_WIDTH = "unknown".length;
const NAME_WIDTH = "ec2:CreateSecurityGroup".length;

function checkLine({ name, verdict, text }: DoctorCheck): string {
  const shown = verdict === "failed" ? "FAILED" : verdict;
  return printable(`${shown.padEnd(VERDICT_WIDTH)}  ${name.padEnd(NAME_WIDTH)}  ${text}`);
}
