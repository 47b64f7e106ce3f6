import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { BUSY_COMMANDS } from "../../ec2-node/defaults.ts";
import { FastPathConnection } from "../../ec2-node/http/fast-path-connection.ts";
import { nodeHttpHost } from "../../ec2-node/http/http-host.ts";
import { UnreadAnswers } from "../../ec2-node/http/unread-answers.ts";
import { createHandler } from "../../shared/http/handler.ts";
import { defaultTimings } from "../../shared/node/defaults.ts";
import { RaftNode } from "../../shared/node/node.ts";
import type { Host, Transport } from "../../shared/node/ports.ts";
import { Recorder } from "../../shared/recording/recorder.ts";
import { RELEASE } from "../../shared/release.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { CrashingStorage } from "../../sim/cluster/crashing-storage.ts";
import { Scheduler } from "../../sim/cluster/scheduler.ts";
import { Random } from "../../sim/random.ts";

/** Approximate durations of a network hop, a disk sync and a turn of the loop on one machine. */
const HOP_MS = 0.1;
const SYNC_MS = 0.4;
const TURN_MS = 0.02;
const MAX_VIRTUAL_MS = 60_000;

const IDS = ["A", "B", "C"];

const addressOf = (id: string): string => `http://${id.toLowerCase()}.example`;

function fail(error: unknown): never {
  throw error;
}

/** Three nodes with the settings of `raft-lite node`, in virtual time. Sockets, timers and the disk's sync are simulated. */
export class VirtualCluster {
  readonly #scheduler = new Scheduler(64);
  readonly #random = new Random(1, "hosts");
  readonly #nodes = new Map<string, { readonly node: RaftNode; readonly store: KeyValueStore }>();

  get wallTime(): number {
    return Math.floor(1_700_000_000_000 + this.#scheduler.now);
  }

  async start(): Promise<void> {
    await this.run(Promise.all(IDS.map((id) => this.#open(id))));
    for (const { node } of this.#nodes.values()) node.start();
    await this.run(this.#sleep(3000));
  }

  /** Lets virtual time pass until `work` has ended. */
  async run(work: Promise<unknown>): Promise<void> {
    let isOver = false;
    const ended = work.finally(() => {
      isOver = true;
    });
    while (!isOver) {
      if (this.#scheduler.now > MAX_VIRTUAL_MS) throw new Error("the cluster is not responding");
      if (!(await this.#scheduler.step())) this.#scheduler.after(TURN_MS, () => undefined);
    }
    await ended;
  }

  /**
   * Opens a connection to the leader's HTTP fast path. Returns a function that sends one request and
   * resolves with the response.
   */
  connect(): (request: string) => Promise<string> {
    const { node, store } = [...this.#nodes.values()].find((one) => one.node.status(0).state === "Leader")!;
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
      firstWithinMs: MAX_VIRTUAL_MS,
      keepAliveMs: MAX_VIRTUAL_MS,
      bodyWithinMs: MAX_VIRTUAL_MS,
      lingerMs: 0,
      unread: new UnreadAnswers(),
    };
    new FastPathConnection(socket as Socket, options, { isClosing: false, forget: fail, endSoon: fail });
    return (request) => {
      response = Promise.withResolvers();
      this.#scheduler.after(2 * HOP_MS, () => socket.emit("data", Buffer.from(request)));
      return response.promise;
    };
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#scheduler.after(ms, resolve));
  }

  async #open(id: string): Promise<void> {
    const host = this.#host();
    const store = new KeyValueStore();
    const node = await RaftNode.open({
      id,
      peers: IDS.filter((other) => other !== id).map((other) => ({ id: other, address: addressOf(other) })),
      advertise: addressOf(id),
      fallbackAddress: () => addressOf(id),
      timings: defaultTimings,
      busyCommands: BUSY_COMMANDS,
      storage: new CrashingStorage({ delay: (done) => this.#scheduler.after(SYNC_MS, done) }),
      stateMachine: store,
      host,
      recorder: new Recorder({ clock: host.clock, release: RELEASE, onRecord: () => undefined }),
      onEvent: () => undefined,
      // A real node under load counts its entries instead of printing a log line for each entry. Do the same here.
      countEntries: () => true,
      onFatal: fail,
    });
    this.#nodes.set(addressOf(id), { node, store });
  }

  #host(): Host {
    const scheduler = this.#scheduler;
    let timerAt = Number.POSITIVE_INFINITY;
    return {
      transport: this.#transport(),
      timer: {
        set: (at, wake) => {
          if (at === timerAt) return;
          timerAt = at;
          scheduler.at(at, () => {
            if (timerAt !== at) return;
            timerAt = Number.POSITIVE_INFINITY;
            wake();
          });
        },
        clear: () => {
          timerAt = Number.POSITIVE_INFINITY;
        },
      },
      clock: { now: () => scheduler.now, wallTime: () => this.wallTime },
      defer: (task) => scheduler.after(TURN_MS, task),
      random32: () => this.#random.uint32(),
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
        await this.#sleep(HOP_MS);
        const reply = await this.#nodes.get(address)!.node.exchange(sent);
        await this.#sleep(HOP_MS);
        inFlight.splice(inFlight.indexOf(address + queue), 1);
        return reply;
      },
    };
  }
}
