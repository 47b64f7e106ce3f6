import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadBundle } from "../../../../cli/ec2/bundle/load-bundle.ts";
import { CLIENT_PORT, PEER_PORT } from "../../../../cli/ec2/plan/names.ts";
import type { BundleSource } from "../../../../cli/ec2/plan/user-data.ts";
import { userData } from "../../../../cli/ec2/plan/user-data.ts";
import { Cluster } from "../../../support/process/cluster.ts";
import { CHECKOUT, Sandbox } from "../../../support/process/sandbox.ts";
import { LONG_ELECTION_TIMEOUT } from "../../../support/process/timings.ts";
import { Cloud } from "./cloud.ts";
import type { Outcome } from "./host.ts";
import { Host } from "./host.ts";
import type { Launch } from "./host-node.ts";
import { HostNode } from "./host-node.ts";
import { Volume } from "./volume.ts";
import type { NetworkInterface } from "./vpc.ts";
import { Vpc } from "./vpc.ts";

/** The addresses that the lab was first run with. */
const ADDRESSES = { A: "172.31.28.165", B: "172.31.20.250", C: "172.31.16.147", D: "172.31.24.4" } as const;
const IDS = ["A", "B", "C"] as const;
const SECRET_PARAMETER = "/raft-lite/lab/secret";
export const SECRET = "swordfish-0123456789abcdef";

/** A drop-in for the service: the command line of the bundle's unit, with the long election timeout. */
function longTimeoutDropIn(): string {
  const unit = readFileSync(join(CHECKOUT, "cli/ec2/bundle/raft-lite.service"), "utf8");
  const [command] = /^ExecStart=.*$/m.exec(unit)!;
  return `[Service]\nExecStart=\n${command} --election-timeout ${LONG_ELECTION_TIMEOUT}\n`;
}

/** A network with addresses for three nodes, and the cloud resources for their machines. */
export class HostsHarness {
  readonly sandbox: Sandbox;
  readonly vpc: Vpc;
  readonly cloud: Cloud;
  readonly bundle: BundleSource;
  readonly cluster: Cluster<HostNode>;
  /** D, which is to take the place of B. */
  readonly newcomer: HostNode;
  readonly #interfaces: ReadonlyMap<string, NetworkInterface>;
  #volumes = 0;

  private constructor(
    parts: Pick<HostsHarness, "sandbox" | "vpc" | "cloud" | "bundle" | "cluster" | "newcomer">,
    interfaces: Map<string, NetworkInterface>,
  ) {
    this.sandbox = parts.sandbox;
    this.vpc = parts.vpc;
    this.cloud = parts.cloud;
    this.bundle = parts.bundle;
    this.cluster = parts.cluster;
    this.newcomer = parts.newcomer;
    this.#interfaces = interfaces;
  }

  static async set(): Promise<HostsHarness> {
    const sandbox = new Sandbox();
    try {
      const vpc = await Vpc.open(sandbox);
      const cloud = new Cloud(sandbox, "raft-lite-lab-123456789012-us-east-1");
      cloud.setParameter(SECRET_PARAMETER, SECRET);
      const bundle = cloud.uploadWithNode(await loadBundle());
      const interfaces = new Map<string, NetworkInterface>();
      const nodes: HostNode[] = [];
      for (const id of [...IDS, "D"] as const) {
        const networkInterface = await vpc.attach(id, ADDRESSES[id]);
        await networkInterface.guard([
          { port: PEER_PORT, from: Object.values(ADDRESSES) },
          { port: CLIENT_PORT, from: [vpc.clientAddress] },
        ]);
        interfaces.set(id, networkInterface);
        const peers = IDS.filter((other) => other !== id).map((other) => ({
          id: other,
          address: ADDRESSES[other],
        }));
        const launch = {
          cluster: "lab",
          region: "us-east-1",
          id,
          privateAddress: ADDRESSES[id],
          publicAddress: null,
          peers,
          ...(id === "D" && { joins: { replaces: "B" } }),
          bundle,
          secretParameter: SECRET_PARAMETER,
        };
        nodes.push(new HostNode(sandbox, launch, await vpc.door(ADDRESSES[id], CLIENT_PORT)));
      }
      const newcomer = nodes.pop()!;
      return new HostsHarness(
        { sandbox, vpc, cloud, bundle, cluster: new Cluster(nodes), newcomer },
        interfaces,
      );
    } catch (error) {
      await sandbox.dispose();
      throw error;
    }
  }

  networkOf(node: HostNode): NetworkInterface {
    return this.#interfaces.get(node.id)!;
  }

  createVolume(): Promise<Volume> {
    return Volume.create(this.sandbox, `vol-${String(this.#volumes++).padStart(17, "0")}`);
  }

  /** Boots an empty machine at a node's address. */
  async boot(node: HostNode): Promise<Host> {
    return Host.boot(this.sandbox, node.id, this.networkOf(node), this.cloud);
  }

  userData(node: HostNode, volume: Volume, more: Partial<Launch> = {}): string {
    return userData({ ...node.launch, ...more, volumeId: volume.id });
  }

  /** Boots a new machine and installs the node from its user data. If that fails, throws an error with the output. */
  async install(
    node: HostNode,
    volume: Volume,
    as: "id" | "name" = "id",
    more: Partial<Launch> = {},
  ): Promise<Outcome> {
    const host = await this.boot(node);
    node.place(host);
    await host.attach(volume, as);
    host.write("/etc/systemd/system/raft-lite.service.d/timing.conf", longTimeoutDropIn());
    const outcome = await host.firstStart(this.userData(node, volume, more));
    if (outcome.code !== 0) throw new Error(`user data of ${node.id}:\n${outcome.output}`);
    return outcome;
  }
}
