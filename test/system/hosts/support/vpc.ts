import { execFile } from "node:child_process";
import { mkdtempSync, readlinkSync } from "node:fs";
import type { Server, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { NODE } from "../../../support/process/sandbox.ts";
import { until } from "../../../support/until.ts";

const execute = promisify(execFile);

/** Runs a command and returns its stdout. If it fails, throws an error with its output. */
export async function run(command: string, ...args: string[]): Promise<string> {
  return (await execute(command, args)).stdout;
}

const PREFIX_BITS = 20;
/** The address of the client that sends commands. It is inside the network, and in no security group. */
const CLIENT_ADDRESS = "172.31.31.10";

/** An isolated network with hosts and one client. */
export class Vpc {
  readonly #sandbox: Sandbox;
  readonly #switch: Running;
  #client!: NetworkInterface;
  #gate = "";
  #count = 0;

  private constructor(sandbox: Sandbox) {
    this.#sandbox = sandbox;
    this.#switch = namespace(sandbox, "switch");
  }

  /** The hosts' addresses must be in the client's network. */
  static async open(sandbox: Sandbox, clientAddress = CLIENT_ADDRESS): Promise<Vpc> {
    const vpc = new Vpc(sandbox);
    await isApart(vpc.#switch);
    await vpc.#onSwitch("link", "add", "br0", "type", "bridge");
    await vpc.#onSwitch("link", "set", "br0", "up");
    vpc.#client = await vpc.attach("client", clientAddress);
    vpc.#gate = join(mkdtempSync(join(sandbox.directory, "gate-")), "socket");
    const gate = vpc.#client.spawn("gate", NODE, [join(import.meta.dirname, "gate.ts"), vpc.#gate]);
    await gate.line("open");
    return vpc;
  }

  /** Adds a network interface with a fixed address. Its namespace outlives the machines that use it. */
  async attach(name: string, address: string): Promise<NetworkInterface> {
    const holder = namespace(this.#sandbox, `network of ${name}`);
    await isApart(holder);
    const port = `port${this.#count++}`;
    await this.#onSwitch(
      "link",
      "add",
      port,
      "type",
      "veth",
      "peer",
      "name",
      "eth0",
      "netns",
      String(holder.pid),
    );
    await this.#onSwitch("link", "set", port, "master", "br0", "up");
    const networkInterface = new NetworkInterface(this.#sandbox, holder, address, (state) =>
      this.#onSwitch("link", "set", port, state),
    );
    await networkInterface.run("ip", "addr", "add", `${address}/${PREFIX_BITS}`, "dev", "eth0");
    await networkInterface.run("ip", "link", "set", "eth0", "up");
    await networkInterface.run("ip", "link", "set", "lo", "up");
    return networkInterface;
  }

  async #onSwitch(...words: string[]): Promise<void> {
    await run("nsenter", "-t", String(this.#switch.pid), "-n", "ip", ...words);
  }

  /** Returns a loopback URL that forwards to this address and port through the network's client. */
  async door(address: string, port: number): Promise<string> {
    const server = createServer({ allowHalfOpen: true }, (near) => this.#pass(near, address, port));
    await listening(server);
    this.#sandbox.atEnd(() => server.close());
    const at = server.address();
    if (at === null || typeof at === "string") throw new Error("no port");
    return `http://127.0.0.1:${at.port}`;
  }

  #pass(near: Socket, address: string, port: number): void {
    const far = connect({ path: this.#gate, allowHalfOpen: true });
    far.on("error", () => near.destroy()).on("close", () => near.destroy());
    near.on("error", () => far.destroy()).on("close", () => far.destroy());
    far.write(`${address} ${port}\n`);
    near.pipe(far).pipe(near);
  }

  /** Sends a POST with curl from the client. Returns the status, or 000 if no server answers. */
  async statusAtClient(url: string): Promise<string> {
    const words = [
      "--silent",
      "--output",
      "/dev/null",
      "--max-time",
      "2",
      "--write-out",
      "%{http_code}",
      "--data",
      "{}",
    ];
    return this.#client.run("curl", ...words, url).catch((error: { stdout?: string }) => error.stdout ?? "");
  }

  get clientAddress(): string {
    return this.#client.address;
  }

  get client(): NetworkInterface {
    return this.#client;
  }
}

export class NetworkInterface {
  readonly address: string;
  readonly #sandbox: Sandbox;
  readonly #holder: Running;
  readonly #setLink: (state: "up" | "down") => Promise<void>;

  constructor(
    sandbox: Sandbox,
    holder: Running,
    address: string,
    setLink: (state: "up" | "down") => Promise<void>,
  ) {
    this.address = address;
    this.#sandbox = sandbox;
    this.#holder = holder;
    this.#setLink = setLink;
  }

  /** The command prefix that runs a command in this network namespace. */
  get enter(): readonly string[] {
    return ["nsenter", "-t", String(this.#holder.pid), "-n"];
  }

  run(command: string, ...args: string[]): Promise<string> {
    const [program, ...words] = this.enter;
    return run(program!, ...words, command, ...args);
  }

  spawn(name: string, command: string, args: readonly string[]): Running {
    const [program, ...words] = this.enter;
    return this.#sandbox.run(name, program!, [...words, command, ...args]);
  }

  /** Takes the link down at the switch. All packets are dropped, and neither side is notified. */
  cut(): Promise<void> {
    return this.#setLink("down");
  }

  heal(): Promise<void> {
    return this.#setLink("up");
  }

  /** Installs a firewall that acts like a security group with these rules. */
  async guard(rules: readonly { readonly port: number; readonly from: readonly string[] }[]): Promise<void> {
    const ports = rules.map(({ port }) => port).join(", ");
    await this.run(
      "nft",
      [
        "add table inet group; add chain inet group input { type filter hook input priority 0; }",
        "add rule inet group input iif lo accept",
        ...rules.map(
          ({ port, from }) =>
            `add rule inet group input tcp dport ${port} ip saddr { ${from.join(", ")} } accept`,
        ),
        `add rule inet group input tcp dport { ${ports} } drop`,
      ].join("; "),
    );
  }

  /** Drops all packets from `address`. Packets to it still arrive. */
  async deafTo(address: string): Promise<void> {
    await this.run(
      "nft",
      "add table inet loss; add chain inet loss input { type filter hook input priority -10; }; " +
        `add rule inet loss input ip saddr ${address} drop`,
    );
  }

  async hearAll(): Promise<void> {
    await this.run("nft", "delete table inet loss");
  }
}

/** Creates a network namespace. It exists as long as the returned process, which ends with the test. */
function namespace(sandbox: Sandbox, name: string): Running {
  return sandbox.run(name, "unshare", ["--net", "sleep", "infinity"]);
}

async function isApart({ pid }: Running): Promise<void> {
  const own = readlinkSync("/proc/self/ns/net");
  await until("a network namespace", () => readlinkSync(`/proc/${pid}/ns/net`) !== own);
}

function listening(server: Server): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host: "127.0.0.1", port: 0 }, resolve);
  });
}
