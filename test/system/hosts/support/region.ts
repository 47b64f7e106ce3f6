import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { deserialize, serialize } from "node:v8";
import type { Instance } from "../../../cli/ec2/support/ec2-instance.ts";
import type { Answered } from "../../../cli/ec2/support/fake-cloud.ts";
import { FakeCloud } from "../../../cli/ec2/support/fake-cloud.ts";
import type { Call } from "../../../cli/ec2/support/misbehaviour.ts";
import { NodeMirror } from "../../../cli/ec2/support/node-mirror.ts";
import { nodeTarball } from "../../../cli/ec2/support/node-tarball.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { CHECKOUT, NODE } from "../../../support/process/sandbox.ts";
import { until } from "../../../support/until.ts";
import { Cloud } from "./cloud.ts";
import { Host } from "./host.ts";
import { Volume } from "./volume.ts";
import type { NetworkInterface } from "./vpc.ts";
import { Vpc } from "./vpc.ts";

/** The operator's address, from TEST-NET-2. Like the instances' addresses, it exists only in the test's namespaces. */
export const OPERATOR = "198.51.100.7";
/** The model's clock runs this much faster than the real one, so that instances start in a second or two. */
const SPEED = 10;
/** Every address is on the one bridge. */
const ROUTE = ["route", "add", "default", "dev", "eth0"];

/**
 * The model of AWS with real machines: each instance that it launches becomes a host, which runs the instance's user data on
 * a volume of noise, and the scripts of Systems Manager. `raft-lite ec2` runs as a process in the operator's namespace.
 */
export class Region {
  readonly model = new FakeCloud();
  /** How long a script takes to reach its instance. */
  deliveryMs = 1_500;
  /** Scripts in the order in which they were sent. */
  readonly scripts: string[] = [];
  /** What the instances see of S3 and SSM. */
  readonly files: Cloud;
  /** Its latest Node 26 is the one that runs the tests. */
  readonly mirror = new NodeMirror([]);
  /** The `raft-lite` that the operator runs. */
  program = join(CHECKOUT, "bin/raft-lite.js");
  #mirrorUrl = "";
  readonly #copied = new WeakSet<Uint8Array>();
  readonly #sandbox: Sandbox;
  readonly #vpc: Vpc;
  readonly #socket: string;
  readonly #hosts = new Map<string, Promise<Host>>();
  readonly #interfaces = new Map<string, Promise<NetworkInterface>>();
  readonly #volumes = new Map<string, Promise<Volume>>();
  #passedAt = performance.now();

  private constructor(sandbox: Sandbox, vpc: Vpc) {
    this.#sandbox = sandbox;
    this.#vpc = vpc;
    const { account, region } = this.model.world;
    this.files = new Cloud(sandbox, `raft-lite-raft-lite-${account}-${region}`);
    this.#socket = join(sandbox.folder("aws"), "socket");
    this.model.ssm.commands.execute = async ({ id }, lines) => {
      this.scripts.push(lines.join("\n"));
      this.#copyObjects();
      await sleep(this.deliveryMs);
      return (await this.#hosts.get(id)!).runScript(lines);
    };
  }

  static async open(sandbox: Sandbox): Promise<Region> {
    const vpc = await Vpc.open(sandbox, OPERATOR);
    await vpc.client.run("ip", ...ROUTE);
    const region = new Region(sandbox, vpc);
    const server = createServer(async (request, response) => {
      const call = deserialize(Buffer.concat(await request.toArray()));
      response.end(serialize(await region.#handle(call)));
    }).listen(region.#socket);
    sandbox.atEnd(() => server.close());
    await once(server, "listening");
    await region.#openMirror();
    return region;
  }

  async #openMirror(): Promise<void> {
    this.mirror.publish(process.versions.node, { [`linux-${process.arch}.tar.gz`]: nodeTarball() });
    const socket = join(this.#sandbox.folder("mirror"), "socket");
    this.#sandbox.atEnd((await this.mirror.listen(socket)).close);
    const relay = this.operator.spawn("mirror", NODE, [join(import.meta.dirname, "relay.ts"), socket]);
    this.#mirrorUrl = await relay.line(/^http:/);
  }

  /** Starts `raft-lite ec2 …`. */
  ec2(...words: string[]): Running {
    return this.cli("ec2", ...words);
  }

  /** Starts `raft-lite …` on the operator's machine. */
  cli(...words: string[]): Running {
    const env = {
      PATH: process.env.PATH,
      HOME: this.#sandbox.directory,
      NODE_OPTIONS: `--import ${join(import.meta.dirname, "aws-bridge.ts")}`,
      AWS_MODEL_SOCKET: this.#socket,
      AWS_REGION: this.model.world.region,
      AWS_ACCESS_KEY_ID: "x",
      AWS_SECRET_ACCESS_KEY: "x",
      AWS_EC2_METADATA_DISABLED: "true",
      NODEJS_ORG_MIRROR: this.#mirrorUrl,
    };
    const [program, ...enter] = this.#vpc.client.enter;
    const command = [...enter, NODE, this.program, ...words];
    return this.#sandbox.run(words.join(" "), program!, command, { env });
  }

  get operator(): NetworkInterface {
    return this.#vpc.client;
  }

  instanceOf(node: string): Instance {
    const all = [...this.model.ec2.instances.all.values()];
    return all.findLast(({ tags }) => tags.get("raft-id") === node)!;
  }

  hostOf(node: string): Promise<Host> {
    return this.#hosts.get(this.instanceOf(node).id)!;
  }

  async #handle({ service, operation, input }: Call): Promise<object> {
    const now = performance.now();
    this.model.world.clock.pass(Math.round(SPEED * (now - this.#passedAt)));
    this.#passedAt = now;
    try {
      const output = await this.model.handle(service, operation, input);
      await this.#follow();
      return { output };
    } catch (error) {
      const { name, message, $metadata } = error as Error & Partial<Answered>;
      return { error: { name, message, status: $metadata?.httpStatusCode } };
    }
  }

  /** Makes the machines and their files what the model says. */
  async #follow(): Promise<void> {
    const { ec2, ssm } = this.model;
    for (const [name, { value }] of ssm.parameters) this.files.setParameter(name, value);
    for (const instance of ec2.instances.all.values()) {
      const host = this.#hosts.get(instance.id);
      if (host === undefined && instance.state === "running") {
        this.#copyObjects();
        this.#hosts.set(instance.id, this.#launch(instance));
      } else if (host !== undefined && instance.state !== "running") {
        this.#hosts.delete(instance.id);
        await (await host).powerOff();
      }
    }
    // A later interface may get the addresses of a deleted one.
    for (const [id, made] of this.#interfaces) {
      if (ec2.interfaces.all.has(id)) continue;
      this.#interfaces.delete(id);
      await (await made).run("ip", "link", "set", "eth0", "down");
    }
  }

  /** Copies each object once, because a host may be reading it. */
  #copyObjects(): void {
    for (const { name, objects } of this.model.s3.buckets.values()) {
      for (const [key, { body }] of objects) {
        if (!this.#copied.has(body)) this.files.putObject(name, key, body);
        this.#copied.add(body);
      }
    }
  }

  async #launch(instance: Instance): Promise<Host> {
    const networkInterface = await this.#interfaces.getOrInsertComputed(instance.interfaceId, () =>
      this.#connect(instance.interfaceId),
    );
    const host = await Host.boot(this.#sandbox, instance.id, networkInterface, this.files);
    const { id } = await until(`${instance.id} gets its volume`, () =>
      [...this.model.ec2.volumes.all.values()].find(
        ({ attachment }) => attachment?.instanceId === instance.id && attachment.device === "/dev/sdf",
      ),
    );
    await host.attach(await this.#volumes.getOrInsertComputed(id, () => Volume.create(this.#sandbox, id)));
    instance.console = (await host.firstStart(instance.userData)).output;
    return host;
  }

  /** Creates an interface with its private and public address, behind the rules of its security group. */
  async #connect(id: string): Promise<NetworkInterface> {
    const { interfaces, network } = this.model.ec2;
    const { privateAddress, groups } = interfaces.all.get(id)!;
    const made = await this.#vpc.attach(id, privateAddress);
    await made.run("ip", "addr", "add", `${interfaces.publicOf(id)!.address}/32`, "dev", "eth0");
    await made.run("ip", ...ROUTE, "src", privateAddress);
    const rules = groups.flatMap((group) => network.groups.get(group)!.rules);
    await made.guard(
      rules.map(({ fromPort, source }) => ({
        port: fromPort,
        from: [source.includes("/") ? source : "172.31.0.0/16"],
      })),
    );
    return made;
  }
}
