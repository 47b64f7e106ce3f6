import { APPLE_MAX_DAYS } from "../../../ec2-node/tls/settings.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { Issued } from "../../certs/issue.ts";
import type { Account } from "../aws/account.ts";
import { findAddresses, findInstances, findIssued, NOT_FETCHED } from "../aws/discover.ts";
import { runRemotely } from "../aws/remote.ts";
import { hostsOfNode, instanceOf, isCertified } from "../plan/plan.ts";
import { FETCH_SECRET_LINE } from "../plan/user-data.ts";
import { changedMeanwhile, createEncrypted } from "./identity.ts";
import type { ApplyContext } from "./work.ts";

/** The certificate also names these hosts, for scripts on the instance and for tunnels. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1"];

/**
 * Issues one certificate for all nodes. Separate keys would not help, because the nodes share an IAM role and could read
 * each other's keys. A running node is told to fetch the new certificate only if the old one did not name that node, or
 * expires soon.
 */
export async function writeCertificate(work: ApplyContext): Promise<string> {
  const { account, found } = work;
  const ids = found.record?.nodes.map(({ id }) => id) ?? [];
  // Read the state again, because a concurrent run may have started the nodes or changed their addresses.
  const [addresses, instances] = await Promise.all([findAddresses(account), findInstances(account)]);
  const now = { ...found, instances };
  const outdated = ids.filter((id) => instanceOf(now, id)?.state === "running" && !isCertified(now, id));
  const ca = (await findIssued(account, "ca")) ?? (await writeCa(work));
  const allocated = addresses
    .filter(({ node }) => node !== null && ids.includes(node))
    .map(({ address }) => address);
  const hosts = [...new Set([...LOCAL_HOSTS, ...ids.flatMap((id) => hostsOfNode(found, id)), ...allocated])];
  const { key, cert } = await work.issuer.issueCertificate(ca, hosts, APPLE_MAX_DAYS);
  // The order matters: bundle/fetch-secret treats the last certificate as the CA's.
  const parameter = { Name: account.names.certificate, Value: key + cert + ca.cert };
  const overwrite = (Value: string) =>
    account.ssm.putParameter({ ...parameter, Value, Type: "SecureString", Overwrite: true });
  // Store the certificate with the NOT_FETCHED marker until the running nodes have been told to fetch it. If this run is
  // interrupted before that, the next run sees the marker and issues the certificate again.
  const first = (outdated.length > 0 ? NOT_FETCHED : "") + parameter.Value;
  if (!(await createEncrypted(account, parameter.Name, first))) await overwrite(first);
  found.tls = { ca: ca.cert, hosts };
  const missed: string[] = [];
  for (const id of outdated)
    if (!(await fetchOn(account, instanceOf(now, id)!.id, "certificate"))) missed.push(id);
  if (outdated.length > 0) await overwrite(parameter.Value);
  return missed.length === 0 ? "" : `not fetched by ${missed.join(", ")}: reboot them one at a time`;
}

async function writeCa({ account, issuer }: ApplyContext): Promise<Issued> {
  const made = await issuer.createCa();
  if (await createEncrypted(account, account.names.ca, made.key + made.cert)) return made;
  const other = await findIssued(account, "ca");
  if (other === null) throw changedMeanwhile(account);
  return other;
}

/** Makes an instance fetch its SSM parameters again, and resolves with whether it did. `what` labels the command. */
export async function fetchOn(account: Account, instanceId: string, what: string): Promise<boolean> {
  const script = { what, lines: [FETCH_SECRET_LINE], withinSeconds: 120 };
  try {
    const { status, stderr } = await runRemotely(account, instanceId, script);
    return status === "Success" && stderr === "";
  } catch (error) {
    if (error instanceof RaftLiteError) return false;
    throw error;
  }
}
