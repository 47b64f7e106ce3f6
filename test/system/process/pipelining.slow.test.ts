import { expect, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { PeerStream } from "../../../ec2-node/peers/peer-stream.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { writeSet } from "../../ec2-node/tls/support.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { LONG_TIMINGS } from "../../support/process/timings.ts";
import { LIMIT_MS, until } from "../../support/until.ts";

const ONE_WAY_MS = 20;
const CLIENTS_PER_NODE = 8;
const SEVERAL = 3;
const LONG_TIMEOUT = { timeoutMs: LIMIT_MS };

/** A state machine without deduplication, so that a command applied twice is visible in its list. */
const list = defineStateMachine({
  initial: () => ({ items: [] as string[] }),
  commands: { push: (state, item: string) => state.items.push(item) },
});

/** Starts three nodes, each behind a relay that delays its incoming RPCs. */
async function distantCluster(sandbox: Sandbox, hasTls: boolean) {
  const tls = hasTls ? (await writeSet(sandbox.directory, await createCa())).files : undefined;
  const ports = await sandbox.ports(3);
  const relays = await Promise.all(ports.map((port) => sandbox.proxy(port)));
  for (const relay of relays) relay.delay(ONE_WAY_MS);
  const peers = relays.map(({ url }, at) => `${"ABC"[at]}=${hasTls ? url.replace("http", "https") : url}`);
  const lines: string[] = [];
  sandbox.witness(() => lines.join("\n"));
  const nodes = await Promise.all(
    [..."ABC"].map(async (id, at) => {
      const node = await startNode({
        id,
        port: ports[at],
        dataDir: sandbox.folder(id),
        peers,
        tls,
        timings: LONG_TIMINGS,
        stateMachine: list.create(),
        log: (line) => lines.push(line),
      });
      sandbox.atEnd(() => node.stop());
      return node;
    }),
  );
  return { nodes, relays };
}

/**
 * Observes the peer streams in this process, because a relay cannot read frames under TLS. `onCall` gets each new RPC's body
 * and the number of RPCs in flight on its connection. It may return a callback to run if that RPC fails.
 */
function watchStreams(onCall: (body: Buffer, inFlight: number) => (() => void) | undefined): Disposable {
  const inFlight = new Map<PeerStream, number>();
  const { post } = PeerStream.prototype;
  return vi.spyOn(PeerStream.prototype, "post").mockImplementation(function (
    this: PeerStream,
    body,
    timeoutMs,
  ) {
    const count = (by: number) => inFlight.set(this, (inFlight.get(this) ?? 0) + by);
    const reply = post.call(this, body, timeoutMs);
    count(1);
    const onFailure = onCall(Buffer.from(body), inFlight.get(this)!);
    void reply.catch(() => onFailure?.()).finally(() => count(-1));
    return reply;
  });
}

test.for([
  ["without TLS", false],
  ["with TLS", true],
] as const)(
  "every command is applied exactly once although pipelined streams break, %s",
  async ([, hasTls], { sandbox }) => {
    const { nodes, relays } = await distantCluster(sandbox, hasTls);
    await Promise.all(nodes.map((node) => node.read(() => {}, LONG_TIMEOUT)));

    let isLoaded = true;
    sandbox.atEnd(() => {
      isLoaded = false;
    });
    /** The position in the list that each command was answered with. */
    const positions = new Map<string, number>();
    const clients = nodes.flatMap((node, at) =>
      Array.from({ length: CLIENTS_PER_NODE }, async (_, client) => {
        for (let number = 0; isLoaded; number++) {
          const item = `item ${at} ${client} ${number}`;
          positions.set(item, (await node.execute(list.commands.push(item), LONG_TIMEOUT)).result);
          // Stagger the clients, because clients that get their responses together would otherwise always be batched into
          // one RPC.
          await new Promise((resolve) => setTimeout(resolve, (7 * (client + number)) % (2 * ONE_WAY_MS)));
        }
      }),
    );

    let isArmed = false;
    let brokenPipelines = 0;
    using _watch = watchStreams((body, inFlight) => {
      if (!isArmed || inFlight < SEVERAL || !body.includes("item ")) return;
      isArmed = false;
      for (const relay of relays) relay.heal();
      return () => brokenPipelines++;
    });
    for (let drop = 1; drop <= 5; drop++) {
      const before = positions.size;
      await until("commands are answered", () => positions.size >= before + 2 * clients.length);
      isArmed = true;
      await until("a connection breaks with several calls in flight", () => brokenPipelines === drop);
    }
    isLoaded = false;
    await Promise.all(clients);

    for (const node of nodes) {
      const items = await node.read(({ state }) => [...state.items], LONG_TIMEOUT);
      expect(items).toHaveLength(positions.size);
      expect(new Map(items.map((item, at) => [item, at + 1]))).toEqual(positions);
    }
  },
);
