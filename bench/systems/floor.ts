import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { until } from "../../test/support/process/until.ts";
import { BenchCluster } from "../clusters.ts";
import type { Scenario } from "../requests.ts";
import { FLOOR } from "../results.ts";

const LEADER = 0;
const FOLLOWERS = [1, 2];

/** The least that a put costs three Node processes (floor-child.ts). */
export class FloorCluster extends BenchCluster {
  readonly name = FLOOR;
  readonly dialect = "raft-lite";

  override serves({ workload, at }: Scenario): boolean {
    return at === "leader" && workload.readPercent === 0 && workload.putsPerWrite === 1;
  }

  /** The leader dials its followers only once, so they start first. */
  override async launch(): Promise<void> {
    for (const member of FOLLOWERS) this.spawn(member);
    for (const member of FOLLOWERS) await until("the floor's follower listens", () => this.#listens(member));
    this.spawn(LEADER);
  }

  protected commandLine(member: number): readonly [string, readonly string[]] {
    const ports = [member, ...(member === LEADER ? FOLLOWERS : [])].map((of) => String(this.port(of)));
    return [process.execPath, [join(import.meta.dirname, "../floor-child.ts"), `${member}.log`, ...ports]];
  }

  protected async findLeader(): Promise<number> {
    await this.put(LEADER, 0, 1000);
    return LEADER;
  }

  /** There are no elections. */
  async term(): Promise<number> {
    return 1;
  }

  override async put(member: number, value: number, timeoutMs: number): Promise<void> {
    const socket = connect(this.port(member), "127.0.0.1");
    try {
      socket.write(`key=${value}`);
      await once(socket, "data", { signal: AbortSignal.timeout(timeoutMs) });
    } finally {
      socket.destroy();
    }
  }

  async #listens(member: number): Promise<true> {
    const socket = connect(this.port(member), "127.0.0.1");
    await once(socket, "connect");
    socket.destroy();
    return true;
  }
}
