import { execFileSync } from "node:child_process";
import { fieldsOf, parseJson } from "../../../shared/util/json.ts";
import type { Running } from "./running.ts";
import type { Sandbox } from "./sandbox.ts";
import { NODE, PROGRAM } from "./sandbox.ts";

interface CurlReply {
  /** 0 if there was no response. */
  readonly status: number;
  readonly text: string;
  readonly json: Readonly<Record<string, unknown>>;
}

/** A network namespace with one address. All machines share the sandbox's directory. */
export interface Machine {
  /** Runs `raft-lite` with the words of `line`. */
  raftLite(line: string, env?: NodeJS.ProcessEnv): Running;
  curl(url: string, ...flags: string[]): Promise<CurlReply>;
}

/** Creates a machine for each address, which must share a /16. They reach each other, and nothing else. Needs `hasPrivateNetworks`. */
export async function machinesAt<const Addresses extends readonly string[]>(
  sandbox: Sandbox,
  addresses: Addresses,
): Promise<{ [At in keyof Addresses]: Machine }> {
  const bridge = await namespace(sandbox);
  ip(bridge, ["link add lan up type bridge"]);
  const machines: Machine[] = [];
  for (const [at, address] of addresses.entries()) {
    const pid = await namespace(sandbox);
    ip(bridge, [`link add port${at} up master lan type veth peer name eth0 netns ${pid}`]);
    ip(pid, ["link set lo up", `address add ${address}/16 dev eth0`, "link set eth0 up"]);
    const run = (name: string, words: readonly string[], env?: NodeJS.ProcessEnv) =>
      sandbox.run(`${address}: ${name}`, "nsenter", [`--target=${pid}`, "--net", ...words], {
        env: { ...process.env, ...env },
      });
    machines.push({
      raftLite: (line, env) => run(line, [NODE, PROGRAM, ...line.split(" ")], env),
      async curl(url, ...flags) {
        const curl = run(url, [
          "curl",
          "-qs",
          "--noproxy",
          "*",
          "-m",
          "10",
          "-w",
          "%{http_code}",
          url,
          ...flags,
        ]);
        await curl.ended();
        const text = curl.stdout.slice(0, -3);
        return { status: Number(curl.stdout.slice(-3)), text, json: fieldsOf(parseJson(text)) };
      },
    });
  }
  return machines as { [At in keyof Addresses]: Machine };
}

/** Resolves with the id of a process that holds a new network namespace. */
async function namespace(sandbox: Sandbox): Promise<number> {
  const holder = sandbox.run("namespace", "unshare", ["--net", "sh", "-ec", "echo ready; exec sleep 900"]);
  await holder.line("ready");
  return holder.pid!;
}

function ip(pid: number, lines: readonly string[]): void {
  execFileSync("nsenter", [`--target=${pid}`, "--net", "ip", "-batch", "-"], {
    input: `${lines.join("\n")}\n`,
  });
}
