import type {
  ExchangeBody,
  Transport,
  TransportFailure,
  TransportReply,
} from "../../shared/replica/ports.ts";
import { MAX_PIPELINED_RPCS, TransportError } from "../../shared/replica/ports.ts";
import type { MachineObserver } from "../invariants/monitor.ts";
import type { MachineClock } from "./machine-clock.ts";
import type { Endpoint } from "./network.ts";
import type { SimulatedProcess } from "./simulated-process.ts";
import { readExchange } from "./wire-exchange.ts";
import type { World } from "./world.ts";

interface TransportSurroundings extends Pick<World, "scheduler" | "network" | "counts"> {
  readonly observer: Pick<MachineObserver, "leaves">;
}

/** RPCs to this machine are never pipelined. It stands for a node of an earlier release, which accepts only one RPC at a time. */
const WITHOUT_PIPELINE = "C";

const PIPELINED: Readonly<Record<string, string>> = {
  Forward: "pipelined calls with forwarded commands",
  ReadIndex: "pipelined calls with forwarded reads",
};

interface AwaitedReply {
  readonly timeoutMs: number;
  readonly resolve: (reply: TransportReply) => void;
  readonly reject: (error: TransportError) => void;
  /** The reply, if it has arrived and waits for the replies to earlier RPCs. */
  reply?: TransportReply;
}

/** One connection. Requests and replies arrive in order, so nothing arrives after a lost message. */
class SimulatedStream {
  /** The RPCs in flight, oldest first. */
  readonly rpcs: AwaitedReply[] = [];
  /** The requests that wait for earlier ones, by their number. */
  readonly #held = new Map<number, () => void>();
  #sent = 0;
  #arrived = 0;

  /** Returns a function that delivers the next request in order. A duplicate of a delivered request is not delayed. */
  nextInOrder(): (arrive: () => void) => void {
    const number = this.#sent++;
    return (arrive) => {
      if (number < this.#arrived) return arrive();
      this.#held.set(number, arrive);
      for (let next = this.#held.get(this.#arrived); next; next = this.#held.get(this.#arrived)) {
        this.#held.delete(this.#arrived++);
        next();
      }
    };
  }
}

/**
 * Creates a node's transport over the simulated network. If `pipelines` is true, RPCs with the same address and send queue
 * share one ordered connection.
 */
export function createSimulatedTransport(
  machine: Endpoint,
  clock: MachineClock,
  process: Pick<SimulatedProcess, "deliver">,
  { scheduler, network, observer, counts }: TransportSurroundings,
  pipelines: boolean,
): Transport {
  /** The connections that have RPCs in flight, keyed by send queue and address. */
  const streams = new Map<string, SimulatedStream>();

  function post(
    address: string,
    body: ExchangeBody,
    timeoutMs: number,
    queue?: string,
  ): Promise<TransportReply> {
    const to = network.at(address);
    if (to !== undefined) observer.leaves(machine.id, to.id, body);
    const key = `${queue} ${address}`;
    const isShared = pipelines && queue !== undefined && to !== undefined && to.id !== WITHOUT_PIPELINE;
    const stream = isShared
      ? streams.getOrInsertComputed(key, () => new SimulatedStream())
      : new SimulatedStream();
    const { rpcs } = stream;
    if (rpcs.length >= MAX_PIPELINED_RPCS) {
      // Throw from a separate event, so that the simulation fails. The node would catch an error thrown by `post`, and treat
      // it as an ordinary failed RPC.
      scheduler.after(0, () => {
        throw new Error(`${machine.id} pipelines too many calls to ${address}`);
      });
    }
    if (rpcs.length > 0 && to !== undefined) {
      if (queue === "entries") counts.add("pipelined calls with entries");
      for (const { type } of readExchange(body, to.id).messages ?? []) {
        if (PIPELINED[type]) counts.add(PIPELINED[type]);
        if (type === "Forward") network.onPipelinedCommands?.(machine.id);
      }
    }
    const release = () => streams.get(key) === stream && streams.delete(key);
    const fail = (rpc: AwaitedReply, failure: TransportFailure) =>
      process.deliver(() => {
        // Do nothing if the RPC has already ended. That is the usual case, because a reply does not cancel the RPC's
        // timeout. Returning early avoids the cost of creating an Error.
        if (!rpcs.includes(rpc)) return;
        if (rpcs.length > 1) counts.add("broken pipelines");
        release();
        for (const one of rpcs.splice(0)) {
          const cause = one === rpc ? failure : "broken";
          one.reject(new TransportError(cause, `${address}: ${cause}`));
        }
      });
    const awaitReply = (rpc: AwaitedReply) =>
      scheduler.after(clock.trueMs(rpc.timeoutMs), () => fail(rpc, "timeout"));
    const takeReplies = () => {
      const [oldest] = rpcs;
      for (let rpc = rpcs[0]; rpc?.reply; rpc = rpcs[0]) {
        rpcs.shift();
        rpc.resolve(rpc.reply);
      }
      if (rpcs[0] === undefined) release();
      else if (rpcs[0] !== oldest) awaitReply(rpcs[0]);
    };
    return new Promise((resolve, reject) => {
      const rpc: AwaitedReply = { timeoutMs: timeoutMs + body.length / network.bytesPerMs, resolve, reject };
      if (rpcs.push(rpc) === 1) awaitReply(rpc);
      const replied = (reply: TransportReply) =>
        process.deliver(() => {
          rpc.reply = reply;
          takeReplies();
        });
      const failed = (failure: TransportFailure) => fail(rpc, failure);
      network.post(machine, address, body, { replied, failed }, stream.nextInOrder());
    });
  }

  return {
    post,
    getsReceipts: () => network.sendsReceipts,
    // Half of the nodes receive RPCs in the binary encoding, and the other half in JSON, so that every run tests both
    // encodings.
    carriesBytes: (address) => (network.at(address)?.id.charCodeAt(0) ?? 0) % 2 === 0,
    ...(pipelines && { pipelines: (address, queue) => streams.has(`${queue} ${address}`) }),
  };
}
