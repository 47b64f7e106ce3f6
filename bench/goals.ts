import { sum } from "./figures.ts";
import type { Scenario } from "./requests.ts";
import { BATCH, loadName, PUT, READ } from "./requests.ts";
import type { Distance, GapRow, Goal, MemoryRow, Results, SpeedRow } from "./results.ts";
import { ETCD, OURS } from "./results.ts";

/** etcd's processor time for a put at 64 clients, divided by Raft Lite's. */
export const LEAST_COST_RATIO = 2;

/** The project's goals, judged by one run. Those on loopback are relative to etcd in the same run. */
export function judge(results: Pick<Results, "speed" | "distance" | "gaps" | "memory">): Goal[] {
  const { speed, distance, gaps, memory } = results;
  const puts = rowOf(speed, { workload: PUT, clients: 64, at: "leader" });
  const goals: (Goal | null)[] = [
    ratio(puts, "serversUs", LEAST_COST_RATIO),
    ratio(puts, "perSecond", 1.5),
    compare(puts, "p99Ms"),
    compare(rowOf(speed, { workload: PUT, clients: 1, at: "leader" }), "p50Ms"),
    ratio(rowOf(speed, { workload: READ, clients: 64, at: "leader" }), "perSecond", 1.5),
    ratio(rowOf(speed, { workload: BATCH, clients: 16, at: "leader" }), "perSecond", 1.5),
    ...(distance?.rows.map((row) => distanceGoal(row, distance)) ?? []),
    ...memory.map(memoryGoal),
    gapGoal(gaps),
    hangGoal(gaps),
  ];
  return goals.filter((goal) => goal !== null);
}

export function rowOf(rows: readonly SpeedRow[], scenario: Scenario): SpeedRow | undefined {
  return rows.find((row) => loadName(row) === loadName(scenario));
}

/** How many times better than etcd. */
function ratio(row: SpeedRow | undefined, figure: "perSecond" | "serversUs", wanted: number): Goal | null {
  const [ours, theirs] = [OURS, ETCD].map((name) => row?.systems[name]?.[figure].median);
  if (row === undefined || ours === undefined || theirs === undefined) return null;
  const isRate = figure === "perSecond";
  const times = isRate ? ours / theirs : theirs / ours;
  return {
    name: `${loadName(row)}: ${isRate ? "rate over etcd's" : "etcd's processor time over Raft Lite's"}`,
    measured: `${times.toFixed(2)} ×`,
    wanted: `at least ${wanted} ×`,
    met: times >= wanted,
  };
}

function compare(row: SpeedRow | undefined, figure: "p50Ms" | "p99Ms"): Goal | null {
  const [ours, theirs] = [OURS, ETCD].map((name) => row?.systems[name]?.[figure].median);
  if (row === undefined || ours === undefined || theirs === undefined) return null;
  return {
    name: `${loadName(row)}: ${figure.slice(0, 3)}`,
    measured: `${ours.toFixed(2)} ms`,
    wanted: `below etcd's ${theirs.toFixed(2)} ms`,
    met: ours < theirs,
  };
}

function distanceGoal(row: SpeedRow, { roundTripMs }: Distance): Goal {
  const roundTrips = row.systems[OURS]!.p50Ms.median / roundTripMs;
  // A follower's put takes one round trip to the leader, and one from there to a majority.
  const most = row.at === "follower" ? 2.6 : 1.3;
  return {
    name: `${loadName(row)}, ${roundTripMs} ms between the nodes: p50`,
    measured: `${roundTrips.toFixed(2)} round trips`,
    wanted: `at most ${most}`,
    met: roundTrips <= most,
  };
}

const MOST_MIB = 200;

function memoryGoal({ system, puts, afterMiB }: MemoryRow): Goal | null {
  if (system !== OURS) return null;
  const largest = Math.max(...afterMiB);
  return {
    name: `a node's memory after ${puts.toLocaleString("en")} puts`,
    measured: `${largest.toFixed(0)} MiB`,
    wanted: `at most ${MOST_MIB} MiB`,
    met: largest <= MOST_MIB,
  };
}

function gapGoal(gaps: readonly GapRow[]): Goal | null {
  const of = (system: string) => gaps.find((row) => row.system === system && row.way === "kill -9");
  const [ours, theirs] = [of(OURS), of(ETCD)];
  if (!ours || !theirs) return null;
  const part = theirs.gapMs.median / ours.gapMs.median;
  return {
    name: "the gap in writes after kill -9 of the leader",
    measured: `${ours.gapMs.median.toFixed(0)} ms, 1/${part.toFixed(1)} of etcd's`,
    wanted: "at most 1/12",
    met: part >= 12,
  };
}

function hangGoal(gaps: readonly GapRow[]): Goal | null {
  const own = gaps.filter(({ system }) => system === OURS);
  if (own.length === 0) return null;
  const hung = sum(own.map((row) => row.hung));
  const sent = sum(own.map((row) => row.sent));
  return {
    name: "clients that hang when the leader goes",
    measured: `${hung} of ${sent} puts`,
    wanted: "none",
    met: hung === 0,
  };
}
