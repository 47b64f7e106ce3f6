import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "../aws/account.ts";
import { discover } from "../aws/discover.ts";
import { MORE_VCPUS, OWN_ROLE_ACTIONS, PROFILE_ADVICE } from "../aws/explain.ts";
import type { VpcChoice } from "../aws/network.ts";
import { architectureOf, findNetwork, zonesOffering } from "../aws/network.ts";
import { fittingType, vcpuDemand } from "../aws/quotas.ts";
import { simulateOperator } from "../aws/simulate.ts";
import type { FoundResources, PlacedNode } from "../plan/model.ts";
import { nameTaken } from "../plan/names.ts";
import { MIN_ZONES, placeNodes } from "../plan/placement.ts";
import { instanceOf } from "../plan/plan.ts";
import { checkAddresses } from "./preflight.ts";
import { tryAddress, tryGroup, tryLaunch, tryVolume } from "./trials.ts";
import type { RequestedCluster } from "./wanted.ts";
import { DEFAULT_INSTANCE_TYPE, DEFAULT_NODES, hasNoInstance } from "./wanted.ts";

/** What one check of the account has shown. */
export interface DoctorCheck {
  readonly name: string;
  readonly verdict: "ok" | "failed" | "unknown";
  /** One line; for a failed check it says what to do. */
  readonly text: string;
}

/** The result of a check. `found` carries data for later checks. */
interface CheckOutcome<T> extends Omit<DoctorCheck, "name"> {
  readonly found?: T | undefined;
}

/**
 * Checks whether the requested cluster, or the missing parts of an existing one, could be created. Changes nothing. Passes
 * each result to `report`. A failed check does not stop the others, unless the credentials have expired.
 */
export async function examine(
  account: Account,
  requested: RequestedCluster,
  report: (check: DoctorCheck) => void,
): Promise<void> {
  let hasExpired = false;
  const check = async <T>(name: string, inspect: () => Promise<CheckOutcome<T>>): Promise<T | undefined> => {
    if (hasExpired) return undefined;
    const { verdict, text, found } = await inspect().catch((error: unknown) => {
      if (!(error instanceof RaftLiteError)) throw error;
      hasExpired = error.code === "credentials-expired";
      return failed<T>(error.message);
    });
    report({ name, verdict, text });
    return found;
  };
  await check("region", () => checkRegion(account));
  const found = await check("cluster", () => checkCluster(account, requested.instanceProfile));
  const record = found?.record ?? null;
  const size = requested.nodes ?? record?.nodes.length ?? DEFAULT_NODES;
  const instanceType = requested.instanceType ?? record?.instanceType ?? DEFAULT_INSTANCE_TYPE;
  const subnets = requested.subnets ?? record?.nodes.map(({ subnetId }) => subnetId) ?? [];
  const isPrivate = requested.private ?? record?.isPrivate ?? false;
  const instanceProfile = requested.instanceProfile ?? record?.instanceProfile;
  const lacking = record === null ? size : countLacking(found) + Math.max(0, size - record.nodes.length);

  const network = await check("network", () => checkNetwork(account, subnets));
  const placed = await check("instance type", () => checkInstanceType(account, instanceType, size, network));
  const place = placed && { ...placed[0]!, instanceType };
  const zones = (record?.nodes ?? placed ?? []).map(({ zone }) => zone);
  await check("vCPUs", () => checkVcpus(account, instanceType, lacking, zones));
  const addresses = Math.max(0, size - (found?.addresses.length ?? 0));
  const mayBePrivate = found === undefined || hasNoInstance(found);
  if (!isPrivate) await check("addresses", () => checkElasticIps(account, addresses, mayBePrivate));
  if (network) await check("ec2:CreateSecurityGroup", () => tryGroup(account, network).then(tried));
  if (!isPrivate) await check("ec2:AllocateAddress", () => tryAddress(account).then(tried));
  if (place) await check("ec2:CreateVolume", () => tryVolume(account, place).then(tried));
  if (place) await check("ec2:RunInstances", () => tryLaunch(account, place, instanceProfile).then(tried));
  await check("other permissions", () => checkOthers(account, instanceProfile));
}

async function checkRegion(account: Account): Promise<CheckOutcome<never>> {
  const { AvailabilityZones = [] } = await account.ec2.describeAvailabilityZones();
  const zones = AvailabilityZones.filter(
    // Skip Local Zones and Wavelength Zones, because they lack most of a region's services.
    ({ State, ZoneType }) =>
      State === "available" && (ZoneType ?? "availability-zone") === "availability-zone",
  ).map(({ ZoneName = "" }) => ZoneName);
  if (zones.length >= MIN_ZONES) return ok(`${account.region}: ${zones.sort().join(", ")}`);
  return failed(
    `${account.region} has ${zones.length} zones for this account, but three are required: choose another --region`,
  );
}

async function checkCluster(account: Account, givenProfile?: string): Promise<CheckOutcome<FoundResources>> {
  const found = await discover(account, givenProfile);
  const { record, foreign, iamRefusal } = found;
  if (iamRefusal !== undefined && givenProfile === undefined) return failed(iamRefusal.message, found);
  if (foreign[0] !== undefined) return failed(nameTaken(foreign[0]).message, found);
  if (record === null) return ok(`there is no cluster ${account.cluster} yet`, found);
  const size = record.nodes.length;
  const launched = size - countLacking(found);
  return ok(`${account.cluster} exists; ${launched} of ${size} nodes have an instance`, found);
}

function countLacking(found: FoundResources | undefined): number {
  return found?.record?.nodes.filter(({ id }) => instanceOf(found, id) === null).length ?? 0;
}

async function checkNetwork(account: Account, subnets: readonly string[]): Promise<CheckOutcome<VpcChoice>> {
  const network = await findNetwork(account, subnets);
  const zones = [...new Set(network.subnets.map(({ zone }) => zone))].sort();
  const text = `${network.vpcId} with subnets in ${zones.join(", ") || "no zone"}`;
  if (zones.length >= MIN_ZONES) return ok(text, network);
  return failed(`${text}, but three zones are required: pass --subnets with subnets in more zones`, network);
}

async function checkInstanceType(
  account: Account,
  instanceType: string,
  nodes: number,
  network: VpcChoice | undefined,
): Promise<CheckOutcome<PlacedNode[]>> {
  const architecture = await architectureOf(account, instanceType);
  if (network === undefined) {
    return unknown(`${instanceType} (${architecture}); cannot check its zones without a VPC`);
  }
  const offered = await zonesOffering(account, instanceType);
  const placed = placeNodes({
    nodes,
    subnets: network.subnets,
    offered,
    instanceType,
    kept: new Map(),
    line: account.commandLine,
  });
  const zones = [...new Set(placed.map(({ zone }) => zone))].join(", ");
  return ok(`${instanceType} (${architecture}) is available in ${zones}`, placed);
}

async function checkVcpus(
  account: Account,
  instanceType: string,
  lacking: number,
  zones: readonly string[],
): Promise<CheckOutcome<never>> {
  const demand = await vcpuDemand(account, instanceType, lacking);
  if (typeof demand === "string") return unknown(demand);
  const { quota, used, needed } = demand;
  const text = `${used} of ${quota} in use, ${needed} more needed`;
  if (used + needed <= quota || needed === 0) return ok(text);
  const type = await fittingType(account, instanceType, zones, (quota - used) / lacking);
  return failed(`${text}: ${MORE_VCPUS}${type === null ? "" : `, or use --instance-type ${type}`}`);
}

async function checkElasticIps(
  account: Account,
  needed: number,
  mayBePrivate: boolean,
): Promise<CheckOutcome<never>> {
  const { quota, used } = await checkAddresses(account, needed).catch((error: unknown) => {
    if (!mayBePrivate || !(error instanceof RaftLiteError) || error.code !== "quota-reached") throw error;
    throw new RaftLiteError(error.code, `${error.message}, or start with --private`);
  });
  if (quota !== null) return ok(`${used} of ${quota} Elastic IPs in use, ${needed} more needed`);
  return unknown(`${used} in use, ${needed} more needed, and the quota is unknown`);
}

async function checkOthers(account: Account, instanceProfile?: string): Promise<CheckOutcome<never>> {
  if (account.caller.endsWith(":root")) {
    return ok("the root user has all permissions; a dedicated IAM user or role is safer");
  }
  const services = `${instanceProfile === undefined ? "IAM, " : ""}S3 and Systems Manager`;
  const simulation = await simulateOperator(account, instanceProfile);
  if (typeof simulation === "string") return unknown(`cannot check ${services}: ${simulation}`);
  const { asked, denied, source } = simulation;
  if (denied.length === 0)
    return ok(`${asked} actions in ${services} are allowed, according to IAM's simulation`);
  const other = denied.some((action) => OWN_ROLE_ACTIONS.test(action)) ? `; or, ${PROFILE_ADVICE}` : "";
  return failed(`not allowed: ${denied.join(", ")}; attach the policy below to ${source}${other}`);
}

function tried(wasDryRun: boolean): CheckOutcome<never> {
  if (wasDryRun) return ok("allowed (dry run)");
  return unknown("this AWS endpoint executed the dry run as a real request; the change was undone");
}

function ok<T>(text: string, found?: T): CheckOutcome<T> {
  return { verdict: "ok", text, found };
}

function failed<T>(text: string, found?: T): CheckOutcome<T> {
  return { verdict: "failed", text, found };
}

function unknown(text: string): CheckOutcome<never> {
  return { verdict: "unknown", text };
}
