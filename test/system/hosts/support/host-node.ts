import type { NodeLaunch } from "../../../../cli/ec2/plan/user-data.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { TestNode } from "../../../support/process/test-node.ts";
import { until } from "../../../support/until.ts";
import type { Host } from "./host.ts";

/** A node's launch settings without the volume, which may differ between launches. */
export type Launch = Omit<NodeLaunch, "volumeId">;

/** A node that runs as a systemd service. It may move from host to host. */
export class HostNode extends TestNode {
  readonly launch: Launch;
  readonly #sandbox: Sandbox;
  #host: Host | null = null;
  #running = false;
  readonly #journals: Running[] = [];

  constructor(sandbox: Sandbox, launch: Launch, url: string) {
    super(launch.id, url);
    this.launch = launch;
    this.#sandbox = sandbox;
  }

  /** Assigns the node to this host, and follows its journal there. */
  place(host: Host): void {
    this.#host = host;
    this.#running = true;
    const words = ["journalctl", "--follow", "--lines", "all", "--output", "cat", "--unit", "raft-lite"];
    this.#journals.push(host.spawn(this.#sandbox, `journal of ${this.id}`, ...words));
  }

  get host(): Host {
    if (this.#host === null) throw new Error(`node ${this.id} has no host`);
    return this.#host;
  }

  override get running(): boolean {
    return this.#running;
  }

  override get lines(): readonly string[] {
    return this.#journals.flatMap((journal) => journal.lines);
  }

  /** Returns the node's process id, or 0 if it is not running. */
  async mainPid(): Promise<number> {
    return Number(
      await this.host.outputOf("systemctl", "show", "--property=MainPID", "--value", "raft-lite"),
    );
  }

  /** Kills the node with SIGKILL, and keeps systemd from restarting it. */
  override async kill(): Promise<void> {
    await this.host.outputOf("systemctl", "kill", "--signal=KILL", "raft-lite");
    await this.host.outputOf("systemctl", "stop", "raft-lite");
    this.#running = false;
  }

  /** Kills the node with SIGKILL, and waits until systemd has restarted it. */
  async crash(): Promise<void> {
    const before = await this.mainPid();
    await this.host.outputOf("systemctl", "kill", "--signal=KILL", "raft-lite");
    await until(`${this.id} is back`, async () => {
      const pid = await this.mainPid();
      return pid > 0 && pid !== before && (await this.status());
    });
  }

  override async start(): Promise<void> {
    await this.host.outputOf("systemctl", "start", "raft-lite");
    this.#running = true;
  }

  async powerOff(): Promise<void> {
    await this.host.powerOff();
    this.#running = false;
  }
}
