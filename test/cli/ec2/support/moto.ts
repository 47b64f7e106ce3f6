import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { CLIENT_PORT } from "../../../../cli/ec2/plan/names.ts";
import { hasTool } from "../../../support/process/find-tool.ts";
import { Running } from "../../../support/process/running.ts";
import { NodeMirror } from "./node-mirror.ts";
import type { Tap } from "./tap.ts";
import { openTap } from "./tap.ts";

/**
 * Starts moto (https://docs.getmoto.org), an AWS emulator in Python, which is used if it is installed. The script works
 * around two problems:
 * - moto assigns addresses in 127.0.0.0/8, and `ec2 replace` contacts nodes there. The script holds their port and
 *   closes each connection, so that no other program on this machine is contacted.
 * - moto fails when a role is removed from an instance profile that does not have it. AWS returns NoSuchEntity.
 */
const SERVE = `
import socketserver, threading, time
from moto.ec2.models import elastic_ip_addresses
from moto.iam.exceptions import NotFoundException
from moto.iam.models import IAMBackend
from moto.server import ThreadedMotoServer

random_ip = elastic_ip_addresses.random_ip
def held_ip():
    address = random_ip()
    port = socketserver.TCPServer((address, ${CLIENT_PORT}), socketserver.BaseRequestHandler)
    threading.Thread(target=port.serve_forever, daemon=True).start()
    return address
elastic_ip_addresses.random_ip = held_ip

remove_role = IAMBackend.remove_role_from_instance_profile
def remove_role_or_refuse(self, profile_name, role_name):
    try:
        remove_role(self, profile_name, role_name)
    except ValueError:
        raise NotFoundException(f"Role {role_name} in Instance Profile {profile_name} cannot be found.")
IAMBackend.remove_role_from_instance_profile = remove_role_or_refuse

server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
server.start()
print("port", server.get_host_and_port()[1], flush=True)
while True: time.sleep(3600)
`;

const ROOT = resolve(import.meta.dirname, "../../../..");
/** A Python that has moto. */
const PYTHON = process.env.MOTO_PYTHON ?? "python3";

/** Returns why moto is unavailable on this machine, or null if it is available. */
export function whyNoMoto(): string | null {
  if (process.platform !== "linux") return "only Linux has all of 127.0.0.0/8";
  if (!hasTool(PYTHON)) return `${PYTHON} is not installed`;
  const { status, error, stderr } = spawnSync(PYTHON, ["-c", "import moto.server"], { encoding: "utf8" });
  if (status === 0) return null;
  return `no moto on this machine (pip install 'moto[server]'): ${error?.message ?? stderr.trim().split("\n").at(-1)}`;
}

type Mirror = Awaited<ReturnType<NodeMirror["listen"]>>;

/** An emulator with only an account's default resources, behind a proxy (`Tap`), and a mirror of Node's downloads. */
export class Moto {
  readonly tap: Tap;
  readonly #server: Running;
  readonly #mirror: Mirror;

  private constructor(server: Running, tap: Tap, mirror: Mirror) {
    this.#mirror = mirror;
    this.#server = server;
    this.tap = tap;
  }

  static async start(): Promise<Moto> {
    const server = new Running("moto", PYTHON, ["-c", SERVE], {
      cwd: ROOT,
      env: { ...process.env, AWS_EC2_METADATA_DISABLED: "true" },
    });
    const port = Number((await server.line(/^port \d+$/)).split(" ")[1]);
    return new Moto(server, await openTap(port), await new NodeMirror().listen());
  }

  /** The environment that makes a program use this emulator instead of AWS. */
  get env(): NodeJS.ProcessEnv {
    const { AWS_PROFILE: _, ...others } = process.env;
    return {
      ...others,
      AWS_ENDPOINT_URL: `http://127.0.0.1:${this.tap.port}`,
      AWS_ACCESS_KEY_ID: "x",
      AWS_SECRET_ACCESS_KEY: "x",
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_REGION: "us-east-1",
      NODEJS_ORG_MIRROR: this.#mirror.url,
    };
  }

  /** Starts `raft-lite ec2 …` as a process. */
  start(...words: string[]): Running {
    return new Running(`ec2 ${words.join(" ")}`, process.execPath, ["bin/raft-lite.js", "ec2", ...words], {
      cwd: ROOT,
      env: this.env,
    });
  }

  /** Runs `raft-lite ec2 …` to its end. */
  async run(...words: string[]): Promise<Running> {
    const running = this.start(...words);
    await running.ended();
    return running;
  }

  /** Runs `raft-lite ec2 …` and kills it (SIGKILL) at its `request`th request. Resolves with its exit code or "killed". */
  async runKilledAt(
    request: number,
    moment: "before" | "after",
    ...words: string[]
  ): Promise<number | "killed" | null> {
    this.tap.count = 0;
    const running = this.start(...words);
    this.tap.cutAt = { request, moment, cut: () => running.signalGroup("SIGKILL") };
    const { code, signal } = await running.ended();
    this.tap.cutAt = null;
    return signal === "SIGKILL" ? "killed" : code;
  }

  async stop(): Promise<void> {
    this.#mirror.close();
    await this.tap.close();
    await this.#server.kill();
  }
}
