import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import type { Socket } from "node:net";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import { probe } from "../../../ec2-node/peers/probe.ts";
import { HttpTransport } from "../../../ec2-node/peers/transport.ts";
import type { Transport, TransportError } from "../../../shared/replica/ports.ts";

const LONG_MS = 60_000;
const LARGEST = "x".repeat(12 << 20);

const ends: (() => unknown)[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const end of ends.splice(0).reverse()) await end();
});

function opened<Kind extends Transport & { close(): void }>(transport: Kind): Kind {
  ends.push(() => transport.close());
  return transport;
}

async function failure(rpc: Promise<unknown>): Promise<TransportError> {
  return await rpc.then(
    () => expect.unreachable("the call was answered"),
    (error: TransportError) => error,
  );
}

type Done = (error: Error) => void;

/** Makes every DNS lookup fail. Lookups of names that begin with `hangs` stay pending until the end of the test. */
function mockLookups(): Done[] {
  const pending: Done[] = [];
  const lookup = (name: string, _options: object, done: Done) => {
    if (name.startsWith("hangs")) pending.push(done);
    else done(noSuchName());
  };
  vi.spyOn(dns, "lookup").mockImplementation(lookup as never);
  ends.push(() => {
    for (const done of pending) done(noSuchName());
  });
  return pending;
}

function noSuchName(): Error {
  return Object.assign(new Error("getaddrinfo ENOTFOUND"), { syscall: "getaddrinfo" });
}

/** Returns a port that drops connection attempts, because its listen backlog is full and its process never accepts. */
async function blackHole(): Promise<number> {
  const program = `
    const server = require("node:net").createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
      require("node:fs").writeSync(1, server.address().port + "\\n");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
    });`;
  const child: ChildProcess = spawn(process.execPath, ["-e", program], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  ends.push(() => child.kill("SIGKILL"));
  const [line] = (await once(child.stdout!, "data")) as [Buffer];
  const port = Number(line.toString());
  for (let taken = 0; taken < 16; taken++) {
    const socket: Socket = connect(port, "127.0.0.1").on("error", () => undefined);
    ends.push(() => socket.destroy());
    const isFull = await Promise.race([
      once(socket, "connect").then(() => false),
      sleep(300).then(() => true),
    ]);
    if (isFull) return port;
  }
  throw new Error("the queue of the port never filled up");
}

const TRANSPORTS = [
  ["PeerTransport", () => new PeerTransport()],
  ["HttpTransport", () => new HttpTransport()],
] as const;

// Linux only, because other systems refuse or reset a connection when the listen backlog is full.
test.skipIf(process.platform !== "linux")(
  "connecting to an address that drops packets times out long before a large RPC's timeout",
  { tags: "long" },
  async () => {
    const port = await blackHole();
    const startedAt = performance.now();
    const rpcs = TRANSPORTS.map(([, make]) =>
      failure(
        opened<Transport & { close(): void }>(make()).post(`http://127.0.0.1:${port}`, LARGEST, LONG_MS),
      ),
    );
    for (const error of await Promise.all(rpcs)) expect(error.failure).toBe("timeout");
    expect(performance.now() - startedAt).toBeLessThan(LONG_MS / 3);
  },
);

describe.each(TRANSPORTS)("unreachable peers with the transport %s", (name, make) => {
  test('an RPC fails as "unresolved" if the DNS lookup fails or is still pending', async () => {
    const pending = mockLookups();
    const transport = opened(make());
    const id = `${name}.example`;
    const gone = await failure(transport.post(`http://gone.${id}:1`, "{}", LONG_MS));
    expect(gone.failure).toBe("unresolved");
    const hangs = await failure(transport.post(`http://hangs.${id}:1`, "{}", 50));
    expect(hangs.failure).toBe("unresolved");
    expect(pending).toHaveLength(1);
  });
});

test("`probe()` uses the same DNS lookup as the transports", async () => {
  mockLookups();
  expect(await probe("http://probed.example:1")).toBe("unknown");
  expect(dns.lookup).toHaveBeenCalledOnce();
});
