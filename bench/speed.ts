import type { BenchCluster } from "./clusters.ts";
import { MEMBERS } from "./clusters.ts";
import { inTurn, spread, sum } from "./figures.ts";
import { load } from "./load.ts";
import { cpuUsOf } from "./process-usage.ts";
import type { Scenario } from "./requests.ts";
import { loadName, TRANSACTION } from "./requests.ts";
import type { SpeedFigures, SpeedRow } from "./results.ts";

interface SpeedSettings {
  readonly rounds: number;
  readonly roundMs: number;
  /** Load before every round, not measured. */
  readonly warmUpMs: number;
  /** Load before the first round, not measured. A cluster that does not warm up gets `SHORT_WARM_UP_MS` at most. */
  readonly firstWarmUpMs: number;
}

/** One system in one round. */
export type Sample = Record<keyof SpeedFigures, number>;

const SHORT_WARM_UP_MS = 1000;

const FIGURES = ["perSecond", "p50Ms", "p99Ms", "serversUs", "leaderUs", "clientUs"] as const;

/** Writes each of so many keys, so that reads find them. */
export async function fillKeys(cluster: BenchCluster, keys: number): Promise<void> {
  const ports = [cluster.port(await cluster.ready())];
  // One client, so that no request is unanswered at the end. One more request, because the requests begin anywhere in their cycle.
  const requests = Math.ceil(keys / TRANSACTION.putsPerWrite) + 1;
  const job = { dialect: cluster.dialect, workload: { ...TRANSACTION, keys }, ports, clients: 1, requests };
  const { failure } = await load({ ...job, warmUpMs: 0, measureMs: 120_000 });
  if (failure !== null) throw new Error(`${cluster.name}: ${failure}`);
}

/** Measures those of the clusters that can take the load. */
export async function measureSpeed(
  all: readonly BenchCluster[],
  scenario: Scenario,
  settings: SpeedSettings,
  progress: (line: string) => void,
): Promise<SpeedRow> {
  const clusters = all.filter((cluster) => cluster.serves(scenario));
  for (const cluster of clusters) {
    const roundMs = Math.min(settings.firstWarmUpMs, cluster.warmsUp ? Infinity : SHORT_WARM_UP_MS);
    await measureOnce(cluster, scenario, { warmUpMs: 0, roundMs });
  }
  const samples = await inTurn(clusters, settings.rounds, (cluster) =>
    measureOnce(cluster, scenario, settings),
  );
  const systems = [...samples].map(([{ name }, own]) => [name, figuresOf(own)] as const);
  const texts = systems.map(
    ([name, { perSecond, p50Ms }]) =>
      `${name} ${perSecond.median.toFixed(0)}/s, p50 ${p50Ms.median.toFixed(1)} ms`,
  );
  progress(`${loadName(scenario)}: ${texts.join("; ")}`);
  return { ...scenario, systems: Object.fromEntries(systems) };
}

function figuresOf(samples: readonly Sample[]): SpeedFigures {
  const of = (figure: (typeof FIGURES)[number]) => spread(samples.map((sample) => sample[figure]));
  const figures = Object.fromEntries(FIGURES.map((figure) => [figure, of(figure)]));
  const failed = sum(samples.map((sample) => sample.failed));
  return { ...figures, failed } as unknown as SpeedFigures;
}

/** Throws when there was an election: the figures would be wrong, and there must be none under load. */
export async function measureOnce(
  cluster: BenchCluster,
  { workload, clients, at }: Scenario,
  { warmUpMs, roundMs }: Pick<SpeedSettings, "warmUpMs" | "roundMs">,
): Promise<Sample> {
  const leader = await cluster.ready();
  const followers = MEMBERS.filter((member) => member !== leader);
  const term = await cluster.term();
  const cpuUs = (members: readonly number[]) => sum(members.map((member) => cpuUsOf(cluster.pid(member))));
  let before = { leader: 0, all: 0 };
  const ports = { leader: [leader], follower: followers.slice(0, 1), all: MEMBERS }[at].map((member) =>
    cluster.port(member),
  );
  const job = { dialect: cluster.dialect, workload, ports, clients, warmUpMs, measureMs: roundMs };
  const result = await load(job, () => {
    before = { leader: cpuUs([leader]), all: cpuUs(MEMBERS) };
  });
  const after = { leader: cpuUs([leader]), all: cpuUs(MEMBERS) };
  if (result.count === 0) throw new Error(`${cluster.name} answered nothing: ${result.failure}`);
  if (result.failure !== null) console.error(`${cluster.name}: ${result.failed} failed: ${result.failure}`);
  const termAfter = await cluster.term();
  if (termAfter !== term) throw new Error(`${cluster.name} elected under load: term ${term} to ${termAfter}`);
  return {
    perSecond: (result.count * workload.putsPerWrite * 1000) / result.elapsedMs,
    p50Ms: result.p50Ms,
    p99Ms: result.p99Ms,
    leaderUs: (after.leader - before.leader) / result.count,
    serversUs: (after.all - before.all) / result.count,
    clientUs: result.cpuUs / result.count,
    failed: result.failed,
  };
}
