import { onTestFinished, vi } from "vitest";
import { channelTransport } from "../../../ec2-node/client/channel-transport.ts";
import { Channels } from "../../../ec2-node/http/channels.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";
import { Uploads } from "../../../ec2-node/http/uploads.ts";
import { withWatchStreams } from "../../../ec2-node/http/watch/stream-route.ts";
import { UnsentLines } from "../../../ec2-node/http/watch/unsent-lines.ts";
import { processClock } from "../../../ec2-node/peers/send-window.ts";
import { Client } from "../../../shared/client/client.ts";
import { createHandlerWith } from "../../../shared/http/handler.ts";
import type { HttpRequest } from "../../../shared/http/request.ts";
import { virtualCluster } from "../../shared/client/virtual-cluster.ts";
import { clientOver } from "../../support/node-transports.ts";
import { randomFrom } from "../../support/random.ts";
import { SlowLink } from "../../support/virtual/slow-link.ts";
import { virtualTimers } from "../../support/virtual/timers.ts";
import { Waiting } from "../../support/virtual/waiting.ts";

export interface SlowSetup {
  readonly ids?: readonly string[];
  readonly megabits?: number;
  readonly roundTripMs?: number;
  readonly seed?: number;
}

/** Complete nodes in virtual time. `client` reaches them over channels on a slow link, and `other` directly. */
export async function slowCluster({
  ids = ["A"],
  megabits = 1,
  roundTripMs = 100,
  seed = 1,
}: SlowSetup = {}) {
  const { world, nodes, send } = await virtualCluster(ids, { seed });
  const { scheduler } = world;
  const clock = { now: () => scheduler.now, at: scheduler.at.bind(scheduler) };
  onTestFinished(() => {
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  for (const [name, fake] of Object.entries(virtualTimers(clock))) vi.stubGlobal(name, fake);
  const wall = { aheadMs: 1_700_000_000_000 };
  replace(processClock, { now: clock.now, idle: clock.now });
  replace(performance, { now: clock.now });
  replace(Math, { random: randomFrom(seed) });
  replace(Date, { now: () => Math.floor(wall.aheadMs + world.now) });

  const requests: { readonly url: string; readonly target: string }[] = [];
  const faults = {
    /** How long a node takes before it handles a request. */
    delayMs: (_target: string, _url: string): number => 0,
    unhealthy: new Set<string>(),
  };
  const ports = new Map(
    world.machines.map(({ node, store }, at) => {
      const url = nodes[at]!;
      const handle = createHandlerWith(
        (context, table) => withWatchStreams({ ...context, store }, table, new UnsentLines()),
        node,
        store,
        { host: { ...nodeHttpHost, defer: (task) => scheduler.after(0, task) } },
      );
      const handler = async (request: HttpRequest): Promise<Response> => {
        const target = request.url.replace(/^http:\/\/[^/]*/, "");
        requests.push({ url, target });
        const delayMs = faults.delayMs(target, url);
        if (delayMs > 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
        return await handle(request);
      };
      const limits = { keepAliveMs: 120_000, bodyWithinMs: 60_000 };
      const options = { handler, unread: new UnreadAnswers(), uploads: new Uploads(), ...limits };
      return [url, new Channels(options, () => !faults.unhealthy.has(url))];
    }),
  );
  const link = new SlowLink(clock, megabits, roundTripMs);
  const transport = channelTransport(link.pool((url) => ports.get(url)!));
  return {
    world,
    nodes,
    link,
    faults,
    requests,
    send,
    wall,
    transport,
    client: clientOver(transport, { nodes }),
    other: new Client({ nodes, fetch: send }),
    count: (text: string): number => requests.filter(({ target }) => target.includes(text)).length,
    /** Runs the cluster until `promise` settles. */
    finish: <Value>(promise: Promise<Value>): Promise<Value> => world.answer(new Waiting(promise), 600_000),
    /** Stops all frames to and from a node. */
    freeze(url: string): void {
      link.hung.add(url);
      for (const connection of link.connections) if (connection.url === url) connection.filter = () => false;
    },
  };
}

/** Replaces methods until the test ends. A spy would record millions of calls. */
function replace<Target extends object>(target: Target, methods: Partial<Target>): void {
  const before = Object.fromEntries(Object.keys(methods).map((name) => [name, Reflect.get(target, name)]));
  onTestFinished(() => void Object.assign(target, before));
  Object.assign(target, methods);
}
