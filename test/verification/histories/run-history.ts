import { Random } from "../../../sim/random.ts";
import type { StoreShape } from "../../../sim/workloads/store/load.ts";
import { drawShape, StoreLoad } from "../../../sim/workloads/store/load.ts";
import type { StoreOperation } from "../../../sim/workloads/store/operation.ts";
import type { Cluster } from "../../support/process/cluster.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";
import { HttpClient } from "./client.ts";
import { divergenceOf } from "./compare-members.ts";
import { edgeHarness, edgeMembersHarness } from "./edge-host.ts";
import type { HistoryHarness } from "./harness.ts";
import { IdlePeriods } from "./idle-periods.ts";
import { Incarnations } from "./incarnations.ts";
import { mixedHarness } from "./mixed-host.ts";
import { processHarness, processMembersHarness } from "./process-host.ts";
import type { RecordedHistory } from "./recorded-history.ts";
import { format } from "./recorded-history.ts";
import { Recorder } from "./recorder.ts";

const minAnswers = 500;
const finalTimeoutMs = 5000;

/** The result of running a history. `transcript` is the nodes' whole output. */
export interface HistoryRun {
  readonly history: RecordedHistory;
  /** An error during the run, apart from the checker's findings. Null if there was none. */
  readonly failure: string | null;
  readonly transcript: string;
  /** A summary of the background writes, or null if there were none. */
  readonly writes: string | null;
}

/** Where the nodes are: processes, Durable Objects in workerd, the same in an imitated deployment, or both kinds. */
export type HistoryHost = "process" | "edge" | "deployed" | "mixed";

/** Makes the nodes, and starts them. */
export type OpenHistoryHarness = (
  sandbox: Sandbox,
  random: Random,
  incarnations: Incarnations,
) => Promise<HistoryHarness>;

const HARNESSES: Readonly<Record<HistoryHost, OpenHistoryHarness>> = {
  process: processHarness,
  edge: edgeHarness,
  deployed: (...args) => edgeHarness(...args, true),
  mixed: mixedHarness,
};
const MEMBER_HARNESSES: Readonly<Partial<Record<HistoryHost, OpenHistoryHarness>>> = {
  process: processMembersHarness,
  edge: edgeMembersHarness,
  deployed: (...args) => edgeMembersHarness(...args, true),
};
/** Members change in the history of every seed that is a multiple of this. */
const MEMBERS_EVERY = 4;

/**
 * Starts three real nodes, and runs HTTP clients against them while injecting faults. `seed` determines the actions and
 * their order, but not their outcomes. `members` forces membership changes for any seed. For `program`, see `Sandbox`.
 */
export function runHistory(
  seed: number,
  host: HistoryHost,
  members = false,
  program?: string,
): Promise<HistoryRun> {
  const changing = members || seed % MEMBERS_EVERY === 0 ? MEMBER_HARNESSES[host] : undefined;
  return runHistoryOn(changing ?? HARNESSES[host], seed, host, program);
}

/** Like `runHistory`, with the caller's own harness. `name` is mixed into the seed. */
export async function runHistoryOn(
  open: OpenHistoryHarness,
  seed: number,
  name: string,
  program?: string,
): Promise<HistoryRun> {
  const sandbox = new Sandbox(program);
  const random = new Random(seed, `${name} history`);
  const recorder = new Recorder();
  const incarnations = new Incarnations();
  let leaderChanges = 0;
  let harness: HistoryHarness | null = null;
  let failure: string | null = null;
  try {
    harness = await open(sandbox, random, incarnations);
    const { cluster } = harness;
    await cluster.leader();
    const before = termsLed(cluster);
    await use(harness, recorder, incarnations, random, () => termsLed(cluster) > before);
    leaderChanges = termsLed(cluster) - before;
    failure = (await harness.broken?.()) ?? (await harness.writes?.loss()) ?? harness.evictions?.lack ?? null;
    failure ??= await divergenceOf(cluster.nodes.map(({ url }) => url));
  } catch (error) {
    failure = String((error as Error)?.stack ?? error);
  }
  const transcript = sandbox.transcript();
  await sandbox.dispose().catch((error: unknown) => {
    failure ??= String(error);
  });
  const { calls } = recorder;
  const history: RecordedHistory = {
    format,
    seed,
    leaderChanges,
    faults: harness?.faults.counts ?? {},
    calls,
  };
  return { history, failure, transcript, writes: harness?.writes?.summary ?? null };
}

async function use(
  { cluster, front, hasOlderNodes, faults, evictions }: HistoryHarness,
  recorder: Recorder,
  incarnations: Incarnations,
  random: Random,
  hasChangedLeader: () => boolean,
): Promise<void> {
  const shape = drawShape(random);
  const load = new StoreLoad(shape);
  const ground = {
    nodes: cluster.nodes,
    front,
    hasOlderNodes,
    load,
    recorder,
    incarnations,
    idlePeriods: evictions?.idlePeriods ?? new IdlePeriods(),
  };
  const count = random.int(8, 12);
  const clients = Array.from({ length: count }, (_, number) => {
    return new HttpClient(number, ground, random.fork(`client ${number}`));
  });
  const running = Promise.all(clients.map((client) => client.run()));
  const strike = async () => {
    await faults.strikeAll();
    while (!hasChangedLeader() && !faults.isOver) await faults.strikeLeader();
    await until(`${minAnswers} answers`, () => faults.isOver || recorder.answered >= minAnswers);
  };
  const striking = strike();
  try {
    // A client stops early only if it throws.
    await Promise.race([striking, running]);
  } finally {
    faults.end();
    for (const client of clients) client.stop();
    // Wait for the faults and the clients, so that they start nothing after this function returns.
    await Promise.allSettled([striking, running]);
  }
  await running;
  await cluster.leader();
  await readAllAtEveryNode(
    new HttpClient(count, ground, random.fork("patient client")),
    cluster.nodes,
    shape,
  );
}

/** Reads all keys at every node at the end of a history, which reveals any lost write. */
export async function readAllAtEveryNode(
  finalClient: HttpClient,
  nodes: readonly TestNode[],
  shape: StoreShape,
): Promise<void> {
  for (const node of nodes) {
    for (const operation of readsOfAll(shape)) {
      await until(
        `an answer of ${node.id}`,
        async () => (await finalClient.ask(node, operation, finalTimeoutMs)).type === "ok",
      );
    }
  }
}

function readsOfAll({ directories, keys }: StoreShape): StoreOperation[] {
  const targets = [...directories.map(({ prefix }) => ({ prefix })), ...keys.map((key) => ({ key }))];
  return targets.map((target) => ({ type: "read", form: "index", target, mode: { type: "linearizable" } }));
}

/** How many terms have had a leader, by what the nodes have printed. */
function termsLed({ nodes, former }: Cluster<TestNode>): number {
  const terms = [...nodes, ...former].flatMap(({ lines }) => {
    return lines.flatMap((line) => /Became Leader \(term (\d+)\)/.exec(line)?.[1] ?? []);
  });
  return new Set(terms).size;
}
