import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../sim/random.ts";
import type { Cluster } from "../../support/process/cluster.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";

/** A temporary fault of a node, or of the link between two nodes. */
export interface Fault<Node extends TestNode> {
  readonly name: string;
  /** The range of the fault's duration. A pause must outlast an election, or the leader would not be replaced. */
  readonly lengthMs: readonly [low: number, high: number];
  /** Set for a slow fault, which is injected at either a leader or a follower instead of both. */
  readonly once?: boolean;
  /** Set for a fault that affects all nodes, so that no other fault may overlap with it. */
  readonly exclusive?: boolean;
  /** Injects the fault, and resolves when it has been undone. */
  strike(node: Node, forMs: number): Promise<void>;
}

/** Returns a wrapper that makes the wrapped faults run one at a time. */
export function oneByOne<Node extends TestNode>(): (strike: Fault<Node>["strike"]) => Fault<Node>["strike"] {
  let last: Promise<void> = Promise.resolve();
  return (strike) => (node, forMs) => {
    last = last.then(() => strike(node, forMs));
    return last;
  };
}

/** How often each kind of fault was injected at a leader and at a follower. */
export type FaultCounts = Readonly<Record<string, { readonly leader: number; readonly follower: number }>>;

const gapMs = [150, 700] as const;

/** Injects faults into real nodes, mostly one at a time and sometimes two at once. */
export class Faults<Node extends TestNode> {
  readonly counts: { [name: string]: { leader: number; follower: number } } = {};
  readonly #cluster: Cluster<Node>;
  readonly #kinds: readonly [deadly: Fault<Node>, ...others: Fault<Node>[]];
  readonly #random: Random;
  readonly #struck = new Set<Node>();
  #isOver = false;

  /** The first of `kinds` must be a fault that makes a leader lose its leadership. */
  constructor(cluster: Cluster<Node>, kinds: readonly [Fault<Node>, ...Fault<Node>[]], random: Random) {
    this.#cluster = cluster;
    this.#kinds = kinds;
    this.#random = random;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Stops injecting faults. Active faults end as scheduled. */
  end(): void {
    this.#isOver = true;
  }

  /** Injects each kind of fault once at a leader and once at a follower, in random order. Resolves when all are undone. */
  async strikeAll(): Promise<void> {
    const random = this.#random;
    const plan = this.#kinds.flatMap((kind) =>
      (kind.once ? [random.chance(0.5)] : [true, false]).map((atLeader) => ({ kind, atLeader })),
    );
    const open: Promise<void>[] = [];
    for (const { kind, atLeader } of random.shuffle(plan)) {
      await sleep(random.between(...gapMs));
      if (kind.exclusive) await Promise.all(open);
      const node = await this.#target(atLeader);
      if (this.#isOver) break;
      const strike = this.#strike(kind, node, atLeader);
      // Sometimes let the next fault overlap with this fault.
      if (kind.exclusive || random.chance(0.8)) await strike;
      else open.push(strike);
      // An error is reported later, where the strike is awaited.
      strike.catch(() => undefined);
    }
    await Promise.all(open);
  }

  /** Takes the leader out until another has taken over. */
  async strikeLeader(): Promise<void> {
    const leader = await this.#target(true);
    if (!this.#isOver) await this.#strike(this.#kinds[0], leader, true);
  }

  async #target(isLeader: boolean): Promise<Node> {
    const { nodes } = this.#cluster;
    return await until("a node to strike", async () => {
      if (this.#isOver) return nodes[0];
      const free = nodes.filter((node) => !this.#struck.has(node));
      const states = await Promise.all(
        free.map(async (node) => ({ node, state: (await node.status("?log=0")).state })),
      );
      const fitting = states.filter(({ state }) => (state === "Leader") === isLeader);
      return fitting.length === 0 ? null : this.#random.pick(fitting).node;
    });
  }

  async #strike({ name, lengthMs, strike }: Fault<Node>, node: Node, atLeader: boolean): Promise<void> {
    this.counts[name] ??= { leader: 0, follower: 0 };
    this.counts[name][atLeader ? "leader" : "follower"]++;
    this.#struck.add(node);
    await strike(node, this.#random.between(...lengthMs));
    this.#struck.delete(node);
  }
}
