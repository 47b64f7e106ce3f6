import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { PlainResponse } from "../../ec2-node/http/plain-response.ts";
import { Uploads } from "../../ec2-node/http/uploads.ts";
import type { Client } from "../../shared/client/client.ts";
import type { ClientRequest, ClientTransport, Reply } from "../../shared/client/transport/exchange.ts";
import type { HttpHost } from "../../shared/http/host.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { Host, Transport } from "../../shared/replica/ports.ts";
import type { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { VirtualProcess } from "../../sim/cluster/virtual-process.ts";
import type { SlowLink } from "../../test/support/virtual/slow-link.ts";
import { VirtualEventLoop } from "./event-loop.ts";
import type { Product } from "./product.ts";
import { Meter, meteredStorage } from "./storage.ts";
import { after, now, random32, scheduler, sleep, TURN_MS } from "./time.ts";

/** The approximate duration of a network hop within one data center. */
const HOP_MS = 0.1;
const CONNECTION_LIMIT_MS = 60_000;

const IDS = ["A", "B", "C"];

export type Role = "Leader" | "Follower";

/** The defaults are those of one data center, with CPUs that take no time. */
export interface Delays {
  /** Between the nodes. Clients are always next to their node. */
  readonly roundTripMs?: number;
  readonly syncMs?: number;
  /** What a client's request costs its node. Everything else at that node waits behind such requests. */
  readonly requestCpuMs?: number;
}

const addressOf = (id: string): string => `http://${id.toLowerCase()}.example`;
const defer = (task: () => void): void => after(TURN_MS, task);

function fail(error: unknown): never {
  throw error;
}

/** Three nodes with the settings of `raft-lite node`, in virtual time. Sockets, timers and the disk's sync are simulated. */
export class VirtualCluster {
  readonly meter: Meter = new Meter();
  readonly #product: Product;
  readonly #roundTripMs: number;
  readonly #syncMs: number | undefined;
  readonly #requestCpuMs: number | undefined;
  /** Empty without `requestCpuMs`. */
  readonly #loops = new Map<string, VirtualEventLoop>();
  readonly #nodes = new Map<string, { readonly node: RaftNode; readonly store: KeyValueStore }>();

  constructor(product: Product, { roundTripMs = 2 * HOP_MS, syncMs, requestCpuMs }: Delays = {}) {
    this.#product = product;
    this.#roundTripMs = roundTripMs;
    this.#syncMs = syncMs;
    this.#requestCpuMs = requestCpuMs;
    if (requestCpuMs !== undefined)
      for (const id of IDS) this.#loops.set(addressOf(id), new VirtualEventLoop());
  }

  /** Resolves when the cluster has settled on a leader. */
  async start(): Promise<void> {
    await Promise.all(IDS.map((id) => this.#open(id)));
    for (const { node } of this.#nodes.values()) node.start();
    await sleep(3000);
  }

  /**
   * Opens a connection to the leader's HTTP fast path. Returns a function that sends one request and
   * resolves with the response.
   */
  connect(): (request: string) => Promise<string> {
    const { createHandler, nodeHttpHost, UnreadAnswers, FastPathConnection } = this.#product;
    const { node, store } = this.#nodes.get(this.#addressOf("Leader"))!;
    let response = Promise.withResolvers<string>();
    const socket = new Duplex({
      read: () => undefined,
      write: (bytes: Buffer, _encoding, done) => {
        response.resolve(String(bytes));
        done();
      },
    });
    const options = {
      handler: createHandler(node, store, { host: nodeHttpHost }),
      leave: () => response.reject(new Error("the request has left the fast path")),
      onUsed: () => undefined,
      firstWithinMs: CONNECTION_LIMIT_MS,
      keepAliveMs: CONNECTION_LIMIT_MS,
      bodyWithinMs: CONNECTION_LIMIT_MS,
      lingerMs: 0,
      unread: new UnreadAnswers(),
      uploads: new Uploads(),
    };
    new FastPathConnection(socket as Socket, options, { isClosing: false, forget: fail, endSoon: fail });
    return (request) => {
      response = Promise.withResolvers();
      after(2 * HOP_MS, () => socket.emit("data", Buffer.from(request)));
      return response.promise;
    };
  }

  /** Returns a client that knows one node, which has `role` now. Its requests go straight to that node's HTTP handler. */
  client(role: Role): Client {
    const product = this.#product;
    const address = this.#addressOf(role);
    const { node, store } = this.#nodes.get(address)!;
    const host: HttpHost = {
      ...product.nodeHttpHost,
      readBody: ({ body }) => body as Uint8Array,
      isFromProgram: () => true,
      defer,
    };
    const handle = product.createHandler(node, store, { host });
    const loop = this.#loops.get(address);
    const send = async ({ method, target, headers, body }: ClientRequest): Promise<Reply> => {
      await sleep(HOP_MS);
      if (loop) await loop.turn(this.#requestCpuMs);
      const request = { method, url: address + target, headers: lookUp(headers), body: bytesOf(body) };
      const { code, fields, content } = (await handle(request)) as PlainResponse;
      const whole = content instanceof ReadableStream ? await new Response(content).bytes() : content;
      await sleep(HOP_MS);
      return { status: code, headers: lookUp(fields), body: bytesOf(whole) };
    };
    const transport: ClientTransport = async (_url, request, timeout, onProgress) => {
      const reply = await Promise.race([send(request), timeout.whenOver()]);
      if (!reply) return undefined;
      onProgress(reply);
      return { type: "reply", reply };
    };
    return new product.Client(
      { nodes: [address], timeoutMs: CONNECTION_LIMIT_MS },
      { [product.TRANSPORT]: transport },
    );
  }

  /** Returns a client that reaches the leader over a channel on `link`. */
  clientOver(link: SlowLink): Client {
    const product = this.#product;
    const { Channels, channelTransport, processClock } = product.channel!;
    const address = this.#addressOf("Leader");
    const { node, store } = this.#nodes.get(address)!;
    const options = {
      handler: product.createHandler(node, store, { host: { ...product.nodeHttpHost, defer } }),
      keepAliveMs: CONNECTION_LIMIT_MS,
      bodyWithinMs: CONNECTION_LIMIT_MS,
      unread: new product.UnreadAnswers(),
      uploads: new Uploads(),
    };
    const channels = new Channels(options, () => true);
    Object.assign(processClock, { now, idle: now });
    return new product.Client(
      { nodes: [address], timeoutMs: CONNECTION_LIMIT_MS },
      { [product.TRANSPORT]: channelTransport(link.pool(() => channels)) },
    );
  }

  #addressOf(role: Role): string {
    return [...this.#nodes].find(([, { node }]) => node.status(0).state === role)![0];
  }

  async #open(id: string): Promise<void> {
    const { KeyValueStore, RaftNode, Recorder, ...product } = this.#product;
    const host = this.#host(this.#loops.get(addressOf(id)));
    const store = new KeyValueStore(product.NODE_STORE_LIMITS);
    const node = await RaftNode.open({
      id,
      peers: IDS.filter((other) => other !== id).map((other) => ({ id: other, address: addressOf(other) })),
      advertise: addressOf(id),
      fallbackAddress: () => addressOf(id),
      timings: product.defaultTimings,
      busyCommands: product.BUSY_COMMANDS,
      storage: meteredStorage(this.#product, this.meter, this.#syncMs),
      stateMachine: store,
      host,
      recorder: new Recorder({ clock: host.clock, release: product.RELEASE, onRecord: () => undefined }),
      onEvent: () => undefined,
      // A real node under load counts its entries instead of printing a log line for each entry. Do the same here.
      countEntries: () => true,
      onFatal: fail,
    });
    this.#nodes.set(addressOf(id), { node, store });
  }

  #host(loop: VirtualEventLoop | undefined): Host {
    return {
      transport: this.#transport(),
      timer: new VirtualProcess(scheduler).createTimer(),
      clock: { now, wallTime: Date.now, ...(loop && { busyMs: () => loop.busyMs }) },
      defer: loop ? (task) => defer(() => loop.run(task)) : defer,
      random32,
      diskSpace: () => ({ used: 1e7, quota: 1e10, free: 1e11 }),
    };
  }

  #transport(): Transport {
    const inFlight: string[] = [];
    return {
      carriesBytes: () => true,
      pipelines: (address, queue) => inFlight.includes(address + queue),
      post: async (address, body, _timeoutMs, queue) => {
        inFlight.push(address + queue);
        const sent = body.slice();
        await sleep(this.#roundTripMs / 2);
        const reply = await this.#nodes.get(address)!.node.exchange(sent);
        await sleep(this.#roundTripMs / 2);
        inFlight.splice(inFlight.indexOf(address + queue), 1);
        this.meter.bytesSent += sent.length + reply.body.length;
        return reply;
      },
    };
  }
}

function lookUp(headers: Readonly<Record<string, string>> = {}): { get(name: string): string | null } {
  const byName = new Map(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));
  return { get: (name) => byName.get(name) ?? null };
}

function bytesOf(body: string | Uint8Array | null | undefined): Uint8Array<ArrayBuffer> {
  return typeof body === "string" ? new TextEncoder().encode(body) : new Uint8Array(body ?? []);
}
