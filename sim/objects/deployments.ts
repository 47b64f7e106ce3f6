import type { ObjectMachine } from "../../shared/programs/objects/object-machine.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { duringFaults } from "../cluster/world.ts";
import type { Faults } from "../faults/faults.ts";
import type { Random } from "../random.ts";
import type { ProgramSettings } from "./programs.ts";
import { createRelease, LAST_RELEASE } from "./programs.ts";

/** The possible mean times between two deployments. */
const GAPS_MS = [1000, 3000];
const ROLLOUTS_MS = [50, 1000, 3000];
const PIECE_BYTES = [40, 120, 120, 1 << 19];
const SHARE_OF_ROLLBACKS = 0.3;

/**
 * Decides which release of the test program a process runs. During a rollout, a starting process may get either the old or
 * the new release.
 */
export class Deployments {
  /** True once a `defineObject` state change is committed. From then on a program may omit the `legacy` option. */
  isConverted = false;
  readonly #random: Random;
  readonly #settings: ProgramSettings;
  readonly #pieceBytes: number;
  readonly #releases = new WeakMap<StateMachine, number>();
  /** The releases that a starting process may get. The last element is the release being deployed. */
  #offered: readonly number[];
  #newest: number;
  #hasRunFirstRelease = false;

  constructor(random: Random, settings: ProgramSettings) {
    this.#random = random;
    this.#settings = settings;
    this.#pieceBytes = random.pick(PIECE_BYTES);
    this.#newest = random.pick([0, 0, 1, 2]);
    this.#offered = [this.#newest];
  }

  readonly create = (): StateMachine => {
    const release = this.#random.pick(this.#offered);
    const machine = createRelease(release, !this.isConverted || this.#random.chance(0.5), this.#settings);
    if (release > 0) (machine as ObjectMachine<unknown>).pieceBytes = this.#pieceBytes;
    this.#releases.set(machine, release);
    this.#hasRunFirstRelease ||= release === 0;
    return machine;
  };

  start(cluster: SimulatedCluster, faults: Faults): void {
    const { machines, scheduler, counts, monitor } = cluster;
    const random = this.#random;
    monitor.hasEarlierProgram = () => this.#hasRunFirstRelease;
    const restart = (machine: SimulatedMachine) => {
      if (this.#isOutdated(machine)) faults.keepDown(machine, random.between(1, 50));
    };
    duringFaults(cluster, random, random.pick(GAPS_MS), () => {
      const from = this.#offered.at(-1)!;
      const isRollback = from > 0 && from === this.#newest && random.chance(SHARE_OF_ROLLBACKS);
      const to = isRollback ? from - 1 : Math.min(from + 1, LAST_RELEASE);
      if (to === from) return;
      const offered = [from, to];
      this.#offered = offered;
      this.#newest = Math.max(this.#newest, to);
      counts.add(isRollback ? "rollbacks" : "deployments");
      monitor.does("-", "deployment", { from, to });
      const rolloutMs = random.pick(ROLLOUTS_MS);
      for (const machine of machines) scheduler.after(random.between(0, rolloutMs), () => restart(machine));
      scheduler.after(rolloutMs, () => {
        if (this.#offered !== offered) return;
        this.#offered = [to];
        for (const machine of machines) restart(machine);
      });
    });
  }

  /** Upgrades all machines to the newest `defineObject` release. */
  finish({ machines }: SimulatedCluster): void {
    this.#offered = [Math.max(1, this.#newest)];
    for (const machine of machines) if (this.#isOutdated(machine)) machine.restart();
  }

  #isOutdated({ process }: SimulatedMachine): boolean {
    return process !== null && this.#releases.get(process.stateMachine) !== this.#offered.at(-1);
  }
}
