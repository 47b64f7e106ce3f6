import { randomInt } from "node:crypto";
import type { Socket } from "node:dgram";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { listenError } from "../../support/process/free-ports.ts";

/** Consecutive ports that are reserved for this process until `release`. */
export interface ReservedPorts {
  readonly ports: readonly number[];
  release(): void;
}

const FIRST = 10_240;
/**
 * The address on which ports are tested and reserved. On Windows and macOS, 0.0.0.0 would not do: binding it succeeds even
 * if the port is taken on loopback, and makes the firewall prompt the user.
 */
const HOST = process.platform === "linux" ? "0.0.0.0" : LOCAL_HOST;

/**
 * Reserves `count` consecutive TCP ports. They are below the ephemeral range, so that no outgoing connection takes a port
 * while its node is down. The UDP port with the same number is bound as a lock against other labs and tests. The kernel
 * releases that lock when this process exits or crashes.
 */
export async function reservePorts(count: number): Promise<ReservedPorts> {
  const end = firstEphemeralPort();
  for (let attempt = 0; attempt < 200; attempt++) {
    const first = randomInt(FIRST, end - count);
    const tokens: Socket[] = [];
    const ports = Array.from({ length: count }, (_, position) => first + position);
    const release = () => {
      for (const token of tokens.splice(0)) token.close();
    };
    for (const port of ports) {
      const token = await holdToken(port);
      if (token === null) break;
      tokens.push(token);
    }
    if (tokens.length === count) return { ports, release };
    release();
  }
  throw new Error(`cannot find ${count} free ports`);
}

function firstEphemeralPort(): number {
  try {
    const [first] = readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8").split("\t");
    return Math.max(FIRST + 1000, Number(first));
  } catch {
    return 32_768;
  }
}

/** Binds the UDP port that reserves `port`. Returns null if the UDP or the TCP port is in use. */
async function holdToken(port: number): Promise<Socket | null> {
  const token = createSocket("udp4");
  try {
    token.bind({ address: HOST, port, exclusive: true });
    await once(token, "listening");
    const error = await listenError(HOST, port);
    if (error !== null) throw error;
    return token.unref();
  } catch {
    token.close();
    return null;
  }
}
