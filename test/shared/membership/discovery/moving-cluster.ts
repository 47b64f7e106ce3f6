import type { Machine } from "../../../support/virtual/machine.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

export interface Layout {
  readonly seed?: number;
  readonly size?: number;
  /** Whether the peer lists have ids as well as addresses. */
  readonly listsIds: boolean;
  /** Whether the nodes announce a URL instead of a port. */
  readonly advertises?: boolean;
  readonly hasProxy?: (from: Machine, to: Machine) => boolean;
  /** Whether a node sees a gateway as the source of all RPCs through its proxies. */
  readonly hidesSourcesFrom?: (to: Machine) => boolean;
}

/** A proxy for one direction of a link. It runs on a machine of its own, and preserves the source address. */
interface LinkProxy {
  readonly from: Machine;
  readonly to: Machine;
  readonly address: string;
  target: string;
  isUp: boolean;
}

/** A virtual cluster whose nodes change their IP addresses, but never their peer lists. */
export class MovingCluster {
  readonly world: World;
  readonly proxies: LinkProxy[] = [];
  /** The links on which a node has dialed around its proxy to a member that never moved. */
  readonly bypasses = new Set<string>();
  readonly #moved = new Set<Machine>();
  #hosts = 0;

  private constructor({ seed = 1, size = 3, listsIds, advertises, hasProxy, hidesSourcesFrom }: Layout) {
    const world = new World([..."ABCDE"].slice(0, size), { seed });
    this.world = world;
    for (const machine of world.machines) machine.address = this.#newAddress();
    for (const from of world.machines) {
      const peers = this.#othersOf(from).map((to) => ({
        id: listsIds ? to.id : null,
        address: hasProxy?.(from, to) ? this.#addProxy(from, to) : to.address,
      }));
      from.options = { peers };
      from.announced = advertises ? null : [":8000"];
    }
    world.sourceOf = ({ from, address }) =>
      this.proxies.some((one) => one.address === address && hidesSourcesFrom?.(one.to))
        ? "10.0.1.1"
        : from.address.slice("http://".length, -":8000".length);
    world.fate = ({ from, address }, to) => {
      const proxy = this.proxies.find((one) => one.from === from && one.to === to);
      if (proxy && address !== proxy.address && !this.#moved.has(proxy.to))
        this.bypasses.add(`${from.id} dialed ${proxy.to.id} at ${address}`);
      return "arrives";
    };
  }

  static async start(layout: Layout): Promise<MovingCluster> {
    const cluster = new MovingCluster(layout);
    for (const machine of cluster.world.machines) await machine.start();
    await cluster.settle();
    return cluster;
  }

  #newAddress(): string {
    return `http://10.0.0.${++this.#hosts}:8000`;
  }

  #othersOf(machine: Machine): Machine[] {
    return this.world.machines.filter((other) => other !== machine);
  }

  #addProxy(from: Machine, to: Machine): string {
    const proxy = { from, to, address: this.#newAddress(), target: to.address, isUp: true };
    this.proxies.push(proxy);
    this.world.balancers.set(proxy.address, () => (proxy.isUp ? proxy.target : "nowhere"));
    return proxy.address;
  }

  /** Restarts the machines together, each at a new IP address. */
  async move(...machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) {
      machine.address = this.#newAddress();
      this.#moved.add(machine);
    }
    await this.restart(...machines);
  }

  async restart(...machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) machine.crash();
    for (const machine of machines) await machine.start();
  }

  /** Waits until every running node is healthy and has the whole log. */
  async settle(): Promise<void> {
    const { world } = this;
    const isReady = (one: Machine) =>
      !one.isUp || (one.knowsAll && isCaughtUp(world, one) && one.node.health().healthy);
    if (!(await this.#poll(() => world.machines.every(isReady))))
      throw new Error(`the cluster is not healthy: ${this.#brokenLinks().join(", ")}`);
  }

  /** Waits until every node dials every other at a working address. */
  async connect(): Promise<void> {
    if (!(await this.#poll(() => this.#brokenLinks().length === 0)))
      throw new Error(this.#brokenLinks().join(", "));
  }

  async #poll(isTrue: () => boolean): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < 15_000 && !isTrue(); waitedMs += 50) await this.world.run(50);
    return isTrue();
  }

  #brokenLinks(): string[] {
    const { world } = this;
    return world.machines
      .filter(({ isUp }) => isUp)
      .flatMap((from) =>
        from.raft.peers
          .filter(
            ({ id, address }) => (world.balancers.get(address)?.() ?? address) !== world.machine(id!).address,
          )
          .map(({ id, address }) => `${from.id} dials ${id} at ${address}`),
      );
  }
}
