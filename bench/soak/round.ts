import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../sim/random.ts";
import { checkStore } from "../../sim/workloads/store/checker.ts";
import { drawShape, StoreLoad } from "../../sim/workloads/store/load.ts";
import type { Cluster } from "../../test/support/process/cluster.ts";
import { call } from "../../test/support/process/http.ts";
import type { ProcessNode } from "../../test/support/process/node.ts";
import { until } from "../../test/support/until.ts";
import { HttpClient } from "../../test/verification/histories/client.ts";
import { IdlePeriods } from "../../test/verification/histories/idle-periods.ts";
import { Incarnations } from "../../test/verification/histories/incarnations.ts";
import { Recorder } from "../../test/verification/histories/recorder.ts";
import { readAllAtEveryNode } from "../../test/verification/histories/run-history.ts";

const CLIENTS = 8;
/** How long a node stays down or paused: twice the maximum election timeout. */
const AWAY_MS = 2000;

/**
 * Records and checks one client history with one injected fault, using the clients and the checker of `npm run histories`.
 * Each round uses new keys, because the checker assumes an empty store. The node `steady` is paused instead of restarted.
 * Throws if the history is not linearizable.
 */
export async function checkRound(
  cluster: Cluster,
  steady: ProcessNode,
  round: number,
  lengthMs: number,
  random: Random,
): Promise<{ readonly fault: string; readonly calls: number }> {
  const shape = drawShape(random, `checked/${round}/`);
  const [recorder, incarnations] = [new Recorder(), new Incarnations()];
  const load = new StoreLoad(shape);
  const ground = { nodes: cluster.nodes, load, recorder, incarnations, idlePeriods: new IdlePeriods() };
  const clients = Array.from({ length: CLIENTS }, (_, number) => {
    return new HttpClient(number, ground, random.fork(`client ${number}`));
  });
  const strikeMidway = async () => {
    await sleep(lengthMs / 2);
    const [fault] = await Promise.all([strike(cluster, steady, incarnations, random), sleep(lengthMs / 2)]);
    for (const client of clients) client.stop();
    return fault;
  };
  const [fault] = await Promise.all([strikeMidway(), ...clients.map((client) => client.run())]);
  const ended = cluster.nodes.find((node) => !node.running);
  if (ended !== undefined) throw new Error(`node ${ended.id} exited unexpectedly: ${ended.lines.at(-1)}`);
  await readAllAtEveryNode(new HttpClient(CLIENTS, ground, random.fork("reader")), cluster.nodes, shape);

  const refutation = checkStore(recorder.calls);
  if (refutation !== null) throw new Error(`round ${round} is not linearizable: ${refutation}`);
  await until("the deletion of the round's keys", async () => {
    return (await call(`${steady.url}/v1/kv/checked/?recurse`, { method: "DELETE" })).status === 200;
  });
  return { fault, calls: recorder.answered };
}

/** Injects a fault into a random node. Resolves with the fault's name once the node serves again. */
async function strike(
  cluster: Cluster,
  steady: ProcessNode,
  incarnations: Incarnations,
  random: Random,
): Promise<string> {
  const leader = await cluster.leader();
  const node = random.pick(cluster.nodes);
  const signal = node === steady ? "SIGSTOP" : random.pick(["SIGKILL", "SIGTERM"] as const);
  if (signal === "SIGSTOP") {
    node.process.signal(signal);
    await sleep(AWAY_MS);
    node.process.signal("SIGCONT");
  } else {
    await node.stop(signal);
    await sleep(AWAY_MS);
    incarnations.begun(node);
    node.start();
  }
  await cluster.leader();
  return `${signal} of ${node === leader ? "leader" : "follower"} ${node.id}`;
}
