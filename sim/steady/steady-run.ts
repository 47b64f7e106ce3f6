import type { RaftNode } from "../../shared/node/node.ts";
import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import { TEXT_SCHEMA } from "../../shared/storage/entry.ts";
import { SimulatedNetwork } from "../cluster/network.ts";
import { Scheduler } from "../cluster/scheduler.ts";
import { Counts } from "../counts.ts";
import { Random } from "../random.ts";
import type { Conditions } from "./conditions.ts";
import { keys, network as profile, valueBytes } from "./conditions.ts";
import { SteadyNode } from "./steady-node.ts";

export interface SteadyReport {
  readonly virtualMs: number;
  /** When the first leader was elected, virtual milliseconds. */
  readonly firstLeaderMs: number;
  /** The number of elections after the first leader was elected. Each raised the term. */
  readonly laterElections: number;
  /** The number of pre-votes after the first leader was elected. They do not raise the term. */
  readonly laterPreVotes: number;
  readonly term: number;
  /** The numbers of messages between the nodes, and of the RPCs that carried them. */
  readonly messages: number;
  readonly exchanges: number;
  /** The virtual time of the last RPC. */
  readonly lastExchangeMs: number;
  readonly answered: number;
  /** Operations that were not executed. */
  readonly failed: number;
  /** The median latency of the answers, in virtual milliseconds. */
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly events: number;
}

/** Time limit for electing the first leader. */
const firstLeaderWithinMs = 10_000;
const options = { timeoutMs: 5000, forward: true };

/** Runs a cluster of `count` nodes with default timings and no faults. */
export async function runSteady(
  seed: number,
  count: number,
  conditions: Conditions,
  virtualMs: number,
): Promise<SteadyReport> {
  const random = new Random(seed, "steady");
  const scheduler = new Scheduler();
  let firstLeaderMs = Number.POSITIVE_INFINITY;
  let laterElections = 0;
  let laterPreVotes = 0;
  let failed = 0;
  let value = 0;
  /** The number of answers for each latency in milliseconds. The last element also counts all longer ones. */
  const latencies = new Array<number>(2000).fill(0);

  const counts = new Counts();
  const network = new SimulatedNetwork(scheduler, random.fork("network"), counts, profile);
  const ids = ["A", "B", "C", "D", "E", "F", "G"].slice(0, count);
  const addresses = new Map(ids.map((id, at) => [id, `http://10.0.0.${1 + at}:8000`]));
  const nodes = ids.map((id) => {
    const context = { scheduler, network, counts, conditions, addresses, onEvent: note };
    const node = new SteadyNode(id, context, random.fork(`node ${id}`));
    network.add(node, [addresses.get(id) as string]);
    return node;
  });
  await scheduler.finish(Promise.all(nodes.map((node) => node.open())));
  for (const node of nodes) node.start();
  await scheduler.runUntil(() => firstLeaderMs < Number.POSITIVE_INFINITY, firstLeaderWithinMs);
  ask(conditions.writesPerSecond, write);
  ask(conditions.readsPerSecond, (node) => node.read(options));
  const end = scheduler.now + virtualMs;
  await scheduler.runUntil(() => scheduler.now >= end, virtualMs);
  return report();

  function note({ trace }: NodeEvent): void {
    const isLater = firstLeaderMs < Number.POSITIVE_INFINITY;
    if (trace.type === "leader" && !isLater) firstLeaderMs = scheduler.now;
    if (trace.type === "candidate" && isLater) laterElections++;
    if (trace.type === "pre-candidate" && isLater) laterPreVotes++;
  }

  /** Generates open-loop load: sends operations at random times, without waiting for earlier responses. */
  function ask(perSecond: number, operation: (node: RaftNode) => Promise<unknown>): void {
    if (perSecond === 0) return;
    scheduler.after(random.exponential(1000 / perSecond), () => {
      const node = random.pick(nodes);
      const askedAt = scheduler.now;
      node.deliver(() => {
        operation(node.node!).then(
          () => {
            const slot = Math.min(latencies.length - 1, Math.floor(scheduler.now - askedAt));
            latencies[slot] = (latencies[slot] ?? 0) + 1;
          },
          () => {
            failed++;
          },
        );
      });
      ask(perSecond, operation);
    });
  }

  function write(node: RaftNode): Promise<unknown> {
    const text = `SET k${random.int(1, keys)}=${String(++value).padStart(valueBytes, "0")}`;
    return node.execute(TEXT_SCHEMA, encoder.encode(text), options);
  }

  function report(): SteadyReport {
    const metric = (wanted: string) => {
      return nodes.map((node) => node.node!.metrics().find(({ name }) => name === wanted)?.value ?? 0);
    };
    return {
      virtualMs: scheduler.now,
      firstLeaderMs,
      laterElections,
      laterPreVotes,
      term: Math.max(...metric("term")),
      messages: sum(metric("messages_total")),
      exchanges: sum(nodes.map(({ exchanges }) => exchanges)),
      lastExchangeMs: Math.max(...nodes.map(({ lastExchangeMs }) => lastExchangeMs)),
      answered: sum(latencies),
      failed,
      medianMs: quantile(0.5),
      p99Ms: quantile(0.99),
      events: scheduler.events,
    };
  }

  function quantile(share: number): number {
    const wanted = share * sum(latencies);
    let ms = 0;
    for (let seen = latencies[0]!; seen < wanted; seen += latencies[ms]!) ms++;
    return ms;
  }
}

const encoder = new TextEncoder();

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
