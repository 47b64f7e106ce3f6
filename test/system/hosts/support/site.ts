import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { MemberStatus } from "../../../../shared/replica/messages.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import type { Status } from "../../../support/process/test-node.ts";
import { until } from "../../../support/until.ts";
import type { StartedNode } from "./machine.ts";
import { Machine } from "./machine.ts";
import type { Step } from "./manual.ts";
import { Vpc } from "./vpc.ts";

export const NAMES: Readonly<Record<string, string>> = {
  "10.0.0.1": "a.example",
  "10.0.0.2": "b.example",
  "10.0.0.3": "c.example",
};

const SECRET = "the-secret-of-this-test-cluster";
/** The client's machine is not a member's, so the nodes serve it only with the secret. */
const CURL = `curl -H "authorization: Bearer ${SECRET}"`;

/** Adapts a command from the docs, as a user would before running it on the machine with this address. */
export type Adaptation = (command: string, address: string) => string;

/** The three machines of the operating docs, and a client that writes to their nodes. */
export class Site {
  readonly machines: readonly Machine[];
  readonly #client: Machine;
  readonly #adapt: Adaptation;
  #writer!: Running;
  /** Acknowledged keys that were discarded by a restore. */
  readonly #dropped = new Set<string>();

  private constructor(machines: readonly Machine[], client: Machine, adapt: Adaptation) {
    this.machines = machines;
    this.#client = client;
    this.#adapt = adapt;
  }

  static async open(sandbox: Sandbox, adapt: Adaptation): Promise<Site> {
    const vpc = await Vpc.open(sandbox, "10.0.0.10");
    const hosts = Object.entries(NAMES).map((entry) => entry.join(" "));
    const machines = [];
    for (const [address, name] of Object.entries(NAMES))
      machines.push(new Machine(sandbox, await vpc.attach(name, address), hosts));
    for (const { directory } of machines) writeFileSync(join(directory, "secret"), SECRET, { mode: 0o600 });
    return new Site(machines, new Machine(sandbox, vpc.client, hosts), adapt);
  }

  get nodes(): StartedNode[] {
    return this.machines.flatMap(({ nodes }) => nodes);
  }

  node(id: string): StartedNode {
    return this.nodes.find((node) => node.id === id)!;
  }

  /** One certificate for all machines, with their names and no IP address. */
  async makeCertificates(): Promise<void> {
    await this.#client.type(`raft-lite certs tls --hosts ${Object.values(NAMES).join()}`);
    for (const { directory } of this.machines)
      cpSync(join(this.#client.directory, "tls"), join(directory, "tls"), { recursive: true });
  }

  /** Runs a command from the docs to completion, and returns its output. */
  type(command: string, machine = this.#client): Promise<string> {
    return machine.type(this.#adapt(command, machine.address));
  }

  /**
   * Runs the steps in order, waiting until each command exits or its node is ready. Returns the output of the last command
   * that exited.
   */
  async follow(steps: readonly Step[]): Promise<string> {
    let output = "";
    for (const { command, address } of steps) {
      const machine = this.machines.find((one) => one.address === address)!;
      if (command.startsWith("raft-lite node ")) {
        const { process } = machine.start(this.#adapt(command, address));
        await process.line(command.includes("--join") ? /Joined the cluster as a voter/ : /Started on port/);
      } else output = await this.type(command, machine);
    }
    return output;
  }

  /** Puts one key after the other, at each machine in turn, until the test ends. */
  startWriter(): void {
    const script = `hosts=(${Object.keys(NAMES).join(" ")})
      for n in $(seq 10000); do
        answer=$(${CURL} -s --max-time 3 -X PUT -d x "http://\${hosts[n % 3]}:8000/v1/kv/w$n" || true)
        if [ "$answer" = true ]; then echo "w$n"; else echo failed; fi
        sleep 0.1
      done`;
    this.#writer = this.#client.spawn(this.#adapt(script, this.#client.address));
  }

  get acknowledged(): string[] {
    return this.#writer.lines.filter((line) => line !== "failed");
  }

  /** Records a restore: of the keys written so far, only `kept` must still exist. All nodes must be stopped. */
  async goBackTo(kept: readonly string[]): Promise<void> {
    const { lines } = this.#writer;
    const seen = lines.length;
    await until("the last answer has reached the writer", () => lines.includes("failed", seen));
    for (const key of this.acknowledged) if (!kept.includes(key)) this.#dropped.add(key);
  }

  async #get<Body>({ machine, port }: StartedNode, path: string): Promise<Body> {
    return JSON.parse(
      await this.type(`${CURL} -fsS --max-time 20 "http://${machine.address}:${port}${path}"`),
    );
  }

  /** The leader that all running nodes follow. */
  leader(): Promise<StartedNode> {
    return until("one leader", async () => {
      const all = await Promise.all(this.nodes.map((node) => this.#get<Status>(node, "/status?log=0")));
      const [leader, ...others] = new Set(all.map((status) => status.leader));
      return others.length === 0 && this.nodes.find(({ id }) => id === leader);
    });
  }

  /**
   * Expects that these nodes are running voters, that writes succeed, that no write is lost, and that all member addresses
   * are correct.
   */
  async expectSound(ids: string): Promise<void> {
    const wanted = this.acknowledged.length + 3;
    await until("more writes", () => this.acknowledged.length >= wanted);
    await this.leader();
    expect(this.nodes.map(({ id }) => id).join("")).toBe(ids);
    await Promise.all(this.nodes.map((node) => this.#expectSoundAt(node, ids)));
  }

  async #expectSoundAt(node: StartedNode, ids: string): Promise<void> {
    const expected = this.acknowledged.filter((key) => !this.#dropped.has(key));
    const keys = await this.#get<string[]>(node, "/v1/kv/w?keys&timeout=15s");
    const lost = expected.filter((key) => !keys.includes(key));
    expect(lost, `lost at ${node.id}`).toEqual([]);

    const members = await this.#get<MemberStatus[]>(node, "/v1/members?timeout=15s");
    expect(members.map(({ id, role }) => `${id} ${role}`).sort()).toEqual(
      [...ids].map((id) => `${id} voter`),
    );
    const { peers, problem } = (await this.#get<Status>(node, "/status?log=0")).raft;
    expect(problem, `the problem of ${node.id}`).toBeNull();
    expect(peers).toHaveLength(ids.length - 1);
    for (const { id, address } of [...peers, ...members]) {
      const { machine, port } = this.node(id!);
      const [host, name] = [machine.address, NAMES[machine.address]];
      expect([`http://${host}:${port}`, `https://${name}:${port}`], `${id} at ${node.id}`).toContain(address);
    }
    const urls = peers.map(({ address }) => `"${address}/status?log=0"`).join(" ");
    const trust = node.line.includes("--tls-ca") ? "--cacert tls/ca.pem" : "";
    const answers = await node.machine.type(`curl -fsS --max-time 20 ${trust} ${urls}`);
    expect([...answers.matchAll(/"node":"(\w+)"/g)].map(([, id]) => id)).toEqual(peers.map(({ id }) => id));
  }
}
