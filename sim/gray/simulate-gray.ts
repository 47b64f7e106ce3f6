import { encodeOperations, OPERATIONS_SCHEMA } from "../../shared/store/commands/operations.ts";
import type { SimulatedMachine } from "../cluster/machine.ts";
import type { Cut } from "../cluster/network.ts";
import type { ScriptOptions } from "../cluster/scripted-cluster.ts";
import { ScriptedCluster } from "../cluster/scripted-cluster.ts";
import { isolated } from "../faults/partitions.ts";
import { Violation } from "../invariants/violation.ts";
import { Random } from "../random.ts";
import type { ScenarioReport } from "../simulate.ts";

type GrayFault = (cluster: ScriptedCluster, victim: SimulatedMachine, random: Random) => Promise<void>;

const FAULTS: Readonly<Record<string, GrayFault>> = {
  "gray: large messages lost": loseLargeMessages,
  "gray: hung disk": hangDisk,
  "gray: reached only by clients": cutOffFromPeers,
  "gray: closed port": closePort,
  "gray: slow links": slowDownLinks,
};

/** It is not shuffled with the others, on whose order the pinned seeds depend. */
const SLOW_NODE: [string, GrayFault] = ["gray: slow node", slowDownNode];

export const mustOccurWithGrayFaults: readonly string[] = [...Object.keys(FAULTS), SLOW_NODE[0]];

/** The longest time without a commit while large messages are lost. */
const LOSS_BOUND_MS = 10_000;
/** The same while a node's port is closed. */
const CLOSED_PORT_BOUND_MS = 12_000;
/** The same for the other faults. It allows for two split votes among voters of low priority. */
const FAILOVER_BOUND_MS = 5000;
const WRITE_EVERY_MS = 400;
const MTU_BYTES = 1450;

/** Injects each gray failure in turn into one node of a healthy cluster, and checks the cluster while the fault lasts. */
export async function simulateGray(
  seed: number,
  options: Omit<ScriptOptions, "objects">,
): Promise<ScenarioReport> {
  const random = new Random(seed, "gray");
  const ids = [...(random.chance(0.7) ? "ABC" : "ABCDE")];
  const lowPriority = random.shuffle(ids).slice(0, random.pick([0, 0, 1, ids.length - 1]));
  const cluster = new ScriptedCluster(random, options, { ids, lowPriority });
  const { counts, machines, network, scheduler } = cluster;
  network.sendsReceipts = true;
  let violation: Violation | null = null;
  try {
    for (const [name, inject] of [...random.shuffle(Object.entries(FAULTS)), SLOW_NODE]) {
      await cluster.catchUp();
      await cluster.idle(random.between(500, 1000));
      const victim = (random.chance(0.8) ? cluster.leader : undefined) ?? random.pick(machines);
      options.trace?.(`${scheduler.now.toFixed(3).padStart(11)} ${victim.id} ${name}`);
      counts.add(name);
      await inject(cluster, victim, random);
    }
    await cluster.catchUp();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    if (options.watched?.includes(error.invariant) !== false) violation = error;
  }
  return { seed, violation, counts, events: scheduler.events, virtualMs: scheduler.now };
}

async function loseLargeMessages(
  cluster: ScriptedCluster,
  victim: SimulatedMachine,
  random: Random,
): Promise<void> {
  const links: Cut = random.chance(0.7) ? isolated(victim.id) : (from) => from === victim.id;
  cluster.network.maxBytes = (from, to) => (links(from, to) ? MTU_BYTES : Number.POSITIVE_INFINITY);
  const hasLed = victim.isLeader;
  put(cluster, random.chance(0.8) ? 2000 : random.int(2000, 1_000_000));
  // With small writes the victim catches up as a follower, so a successor of low priority could hand leadership back.
  await keepWriting(cluster, random.pick([10, 2000]), LOSS_BOUND_MS);
  if (hasLed && victim.isLeader)
    throw cluster.violation("no-needless-election", `leadership has returned to ${victim.id}`);
  cluster.network.maxBytes = null;
}

async function hangDisk(cluster: ScriptedCluster, victim: SimulatedMachine): Promise<void> {
  victim.disk.stall();
  await keepWriting(cluster, 10, FAILOVER_BOUND_MS);
  victim.disk.unstall();
}

async function slowDownNode(
  cluster: ScriptedCluster,
  victim: SimulatedMachine,
  random: Random,
): Promise<void> {
  victim.disk.slowdown = random.between(20, 200);
  await keepWriting(cluster, 10, FAILOVER_BOUND_MS);
  victim.disk.slowdown = 1;
}

async function cutOffFromPeers(cluster: ScriptedCluster, victim: SimulatedMachine): Promise<void> {
  cluster.network.cuts.add(isolated(victim.id));
  await keepWriting(cluster, 10, FAILOVER_BOUND_MS);
  cluster.network.cuts.clear();
}

/** The victim can call its peers, but neither peers nor clients can call it. */
async function closePort(cluster: ScriptedCluster, victim: SimulatedMachine, random: Random): Promise<void> {
  const { network, machines } = cluster;
  const inbound: Cut = (from, to) => to === victim.id && from !== to;
  const reopen = random.chance(0.5) ? network.reject(inbound) : null;
  if (reopen === null) network.dropsRequests = inbound;
  const others = machines.filter((machine) => machine !== victim);
  await keepWriting(cluster, 10, CLOSED_PORT_BOUND_MS, others);
  network.dropsRequests = null;
  reopen?.();
}

/** One write is in flight for longer than a leader tolerates failures. The victim's connections may break once meanwhile. */
async function slowDownLinks(
  cluster: ScriptedCluster,
  victim: SimulatedMachine,
  random: Random,
): Promise<void> {
  const { network, leader } = cluster;
  const term = leader?.node?.status(0).term;
  const transferMs = random.between(6000, 8000);
  network.bytesPerMs = random.between(16, 32);
  put(cluster, Math.round(transferMs * network.bytesPerMs));
  await cluster.idle(random.between(0, transferMs));
  if (random.chance(0.5)) network.reject(isolated(victim.id))();
  await cluster.idle(transferMs);
  // A leader of low priority may hand over at any time.
  if (leader?.options.electionPriority === "normal" && cluster.leader?.node?.status(0).term !== term)
    throw cluster.violation("no-needless-election", `slow links have deposed ${leader.id}`);
  network.bytesPerMs = Number.POSITIVE_INFINITY;
  await cluster.write([{ type: "delete", key: "key", recurse: false, cas: null }]);
}

/** Writes for somewhat longer than `boundMs`. Throws if no write is acknowledged for `boundMs`. */
async function keepWriting(
  cluster: ScriptedCluster,
  bytes: number,
  boundMs: number,
  machines = cluster.machines,
): Promise<void> {
  const { scheduler } = cluster;
  let committedAt = scheduler.now;
  for (const end = scheduler.now + 1.3 * boundMs; scheduler.now < end;) {
    put({ machines }, bytes, () => {
      committedAt = scheduler.now;
    });
    await cluster.idle(WRITE_EVERY_MS);
    if (scheduler.now - committedAt > boundMs)
      throw cluster.violation("healthy-majority-commits", `no commit for ${boundMs} ms`);
  }
}

/** Sends a put to every node that claims to lead. */
function put({ machines }: Pick<ScriptedCluster, "machines">, bytes: number, onCommit?: () => void): void {
  const operation = {
    type: "put",
    key: "key",
    value: Buffer.alloc(bytes, "x"),
    flags: 0,
    cas: null,
  } as const;
  const command = encodeOperations({ atomic: false, operations: [operation] });
  for (const { node } of machines.filter(({ isLeader }) => isLeader))
    node?.execute(OPERATIONS_SCHEMA, command, { timeoutMs: 2000, forward: false }).then(onCommit, () => {});
}
