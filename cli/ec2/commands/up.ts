import { RaftLiteError } from "../../../shared/errors.ts";
import { firstWriteLines } from "../../support/shell-text.ts";
import { CHANGED_MEANWHILE } from "../apply/identity.ts";
import type { CommonOptions } from "../deploy-context.ts";
import { Session } from "../deploy-context.ts";
import { discover } from "../discover.ts";
import { markFounded, withMoreNodes } from "../members.ts";
import type { BundleName, Cluster, ClusterRecord, Found } from "../model.ts";
import { isNewcomer, planUp, refuseLostData } from "../plan.ts";
import { instancePolicy } from "../policies.ts";
import { preflight } from "../preflight.ts";
import { costLines, estimateCost } from "../prices.ts";
import type { Plan } from "../steps.ts";
import { bundleText } from "../steps.ts";
import type { Tools } from "../tools.ts";
import type { Wishes } from "../wanted.ts";
import { checkWishes, recordOfNew } from "../wanted.ts";
import { givenCidrs, ownCidrs, warnIfOpen } from "./authorize.ts";
import { awaitHealth, describeNodes, nodeLines } from "./ready.ts";

export interface UpOptions extends CommonOptions {
  readonly wishes: Wishes;
  /** `auto`, or blocks of addresses. Undefined: the blocks that are allowed now, and `auto` for a new cluster. */
  readonly clientCidr?: string | undefined;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  /** Seconds. */
  readonly wait: number;
}

/** How many plans are made when other runs change the cluster in the meantime. */
const PLANS = 3;

/** `raft-lite ec2 up`: makes what is missing of a cluster, and waits until the cluster can be used. */
export function up(options: UpOptions, tools: Tools): Promise<number> {
  // Checked before the first request to AWS.
  const given = givenCidrs(options.clientCidr);
  return Session.run(options, tools, async (session) => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await bringUp(session, options, given);
      } catch (error) {
        const changed = error instanceof RaftLiteError && error.code === CHANGED_MEANWHILE;
        if (!changed || attempt === PLANS) throw error;
      }
    }
  });
}

async function bringUp(session: Session, options: UpOptions, given: string[] | null): Promise<number> {
  const { account, tools } = session;
  const found = await session.look();
  const local = await session.progress.task("make the bundle", () => tools.loadBundle());
  const decided = await decideRecord(session, options, found, local);
  const hasClients = found.group?.rules.some(({ kind }) => kind === "clients");
  const keepsClients = hasClients && options.clientCidr === undefined;
  const clientCidrs = keepsClients ? null : (given ?? (await ownCidrs(session)));
  const planFor = (record: ClusterRecord): Plan =>
    planUp(
      {
        record,
        clientCidrs,
        rolePolicy: instancePolicy(account),
        line: (words) => session.commandLine(words),
      },
      found,
    );
  const first = planFor(decided);
  // The user data of an instance says whether its node joins.
  const launches = first.steps.some(({ kind }) => kind === "run-instance");
  const record =
    found.record !== null && launches ? await markFounded(session, { ...found, record: decided }) : decided;
  const plan = record === decided ? first : planFor(record);
  for (const note of plan.notes) session.say(`note: ${note}`);
  if (record.bundle.sha256 !== local.sha256) {
    session.say(
      `note: the nodes run ${bundleText(record.bundle)}, and this is ${bundleText(local)}: ` +
        `\`${session.commandLine("update")}\` brings it to them`,
    );
  }
  const cluster: Cluster = { ...found, record };
  if (plan.steps.length === 0) {
    for (const line of nodeLines(cluster)) session.say(line);
    session.document({ ...summary(session, { steps: [], notes: [] }), nodes: describeNodes(cluster) });
    session.say("nothing to do");
    return 0;
  }
  await preflight(account, cluster);
  const estimate = estimateCost({ ...record, nodes: record.nodes.length });
  showPlan(session, record, plan, costLines(estimate, account.region));
  warnIfOpen(session, clientCidrs ?? []);
  if (options.dryRun) {
    session.document({ ...summary(session, plan), dryRun: true, estimate });
    return 0;
  }
  if (!(await session.mayGoOn(`Carry out these ${plan.steps.length} steps?`, options.yes))) return 1;
  await carryOut(session, plan, found, record, options.wait);
  return finish(session, options, plan, await discover(account));
}

/** Nodes that join come one after the other: each is a member before the next one starts. */
async function carryOut(
  session: Session,
  { steps }: Plan,
  found: Found,
  record: ClusterRecord,
  waitSeconds: number,
): Promise<void> {
  const advice = `\`${session.commandLine("up")}\` goes on from there, \`${session.commandLine("destroy")}\` takes it away.`;
  const newcomers = record.nodes.filter((node) => isNewcomer(node, found)).map(({ id }) => id);
  let state = found;
  let done = 0;
  for (const [at, step] of steps.entries()) {
    if (step.kind !== "attach-volume" || !newcomers.includes(step.node)) continue;
    state = await session.apply(state, steps.slice(done, at + 1), advice);
    done = at + 1;
    await awaitHealth(session, { ...state, record }, [step.node], waitSeconds);
  }
  await session.apply(state, steps.slice(done), advice);
}

async function decideRecord(
  session: Session,
  { wishes }: UpOptions,
  found: Found,
  local: BundleName,
): Promise<ClusterRecord> {
  const { account, tools } = session;
  const { record } = found;
  const bundle = { sha256: local.sha256, version: local.version };
  if (record === null) return recordOfNew(account, wishes, found, bundle, tools.wallTime());
  checkWishes(record, wishes, account.cluster);
  if (wishes.nodes !== undefined && wishes.nodes > record.nodes.length) {
    return withMoreNodes(session, { ...found, record }, wishes.nodes);
  }
  // An earlier run died before it uploaded its bundle. No instance runs that one, so this one takes its place.
  const isLost = !found.bucket?.bundles.includes(record.bundle.sha256) && found.instances.length === 0;
  return isLost ? { ...record, bundle } : record;
}

function showPlan(session: Session, record: ClusterRecord, plan: Plan, costs: readonly string[]): void {
  const { account } = session;
  session.say(`Cluster ${account.cluster} in ${account.region}, account ${account.id}:`);
  for (const { id, zone } of record.nodes) session.say(`    ${id} in ${zone}, ${record.instanceType}`);
  session.say("Steps:");
  session.show(plan.steps);
  for (const line of costs) session.say(line);
}

function summary(session: Session, { steps, notes }: Pick<Plan, "steps" | "notes">): object {
  const { region, id } = session.account;
  return { region, account: id, steps: session.stepsDocument(steps), notes };
}

async function finish(session: Session, options: UpOptions, plan: Plan, found: Found): Promise<number> {
  const { record } = found;
  if (record === null) {
    throw new RaftLiteError(
      "record-missing",
      "the cluster's record is gone: another run of `raft-lite ec2 destroy` is deleting the cluster",
    );
  }
  const cluster: Cluster = { ...found, record };
  const ids = record.nodes.map(({ id }) => id).filter((id) => !plan.lost.includes(id));
  for (const line of nodeLines(cluster)) session.say(line);
  const ready = await awaitHealth(session, cluster, ids, options.wait);
  const nodes = describeNodes(cluster);
  session.say("");
  if (record.hasTls) session.say(`${session.commandLine("ca")} > ca.pem`);
  const caFile = record.hasTls ? "ca.pem" : undefined;
  for (const line of firstWriteLines(`${nodes[0]?.url}`, { caFile, raftLite: "npx raft-lite" }))
    session.say(line);
  session.say(
    ready === null
      ? `Not waited for: \`${session.commandLine("status")}\` says when the nodes have found a leader.`
      : `\`${session.commandLine("status")}\` shows how it goes on, \`${session.commandLine("destroy")}\` takes it away.`,
  );
  session.document({ ...summary(session, plan), ready, nodes });
  for (const node of plan.lost) refuseLostData(node, found, (words) => session.commandLine(words));
  return 0;
}
