import type { NodeId, RaftEvent } from "../raft/types.ts";
import type { RaftReader } from "./core.ts";
import type { NodeMessage } from "./messages.ts";
import type { Load } from "./observe/load.ts";
import type { Host } from "./ports.ts";

/** An RPC to a peer ended without a usable response. */
export interface RpcFailed {
  readonly type: "rpc-failed";
  readonly peer: NodeId;
  readonly messages: readonly NodeMessage[];
  /** Whether the RPC carried entries or commands. */
  readonly hasPayload: boolean;
  /** The peer received no part of the request. */
  readonly neverArrived: boolean;
  /**
   * Set if this RPC was pipelined behind another RPC that has already failed. The leader halves its message size after a
   * failure, and must count these failures as one.
   */
  readonly isSameLoss?: boolean;
  /** How long the RPC was in flight, if it timed out. */
  readonly timedOutAfterMs?: number;
}

/** Work that must run during a turn, in order with the other input. */
interface Task {
  readonly type: "task";
  run(now: number): void;
}

/** The input of a turn. */
export type LoopInput =
  | NodeMessage
  | RpcFailed
  | Task
  | Extract<RaftEvent, { type: "persisted" | "wake" | "peer-lost" | "transfer" }>;

interface Runner {
  turn(): void;
  /** Ends the node. */
  fail(error: unknown): void;
}

/** Queues the loop's input, and schedules its turns. All input that has arrived shares one turn. */
export class Turns {
  /** Set by the replica, before it starts. */
  runner!: Runner;
  /** `draining`: pending client requests are answered, and new ones are refused. */
  state: "new" | "running" | "stopping" | "draining" | "stopped" | "failed" = "new";
  readonly #host: Host;
  readonly #raft: RaftReader;
  readonly #load: Load;
  #input: LoopInput[] = [];
  #isScheduled = false;
  /** When the scheduled turn began to wait for the event loop. */
  #waitsSince = 0;

  constructor(host: Host, raft: RaftReader, load: Load) {
    this.#host = host;
    this.#raft = raft;
    this.#load = load;
  }

  /** Whether the loop is running, which includes a graceful shutdown. */
  get isRunning(): boolean {
    return this.state === "running" || this.state === "stopping" || this.state === "draining";
  }

  /** Whether the node accepts new requests. */
  get isOpen(): boolean {
    return this.state === "running" || this.state === "stopping";
  }

  /** Queues input for the next turn. */
  enqueue(input: LoopInput): void {
    this.#input.push(input);
    this.schedule();
  }

  takeInput(): readonly LoopInput[] {
    const input = this.#input;
    this.#input = [];
    return input;
  }

  /** Schedules a turn, unless one is scheduled already. */
  schedule(): void {
    if (this.#isScheduled || !this.isRunning) return;
    this.#isScheduled = true;
    this.#waitsSince = this.#host.clock.now();
    this.#host.defer(this.#runTurn);
  }

  readonly #runTurn = (): void => {
    const { clock } = this.#host;
    const load = this.#load;
    this.#isScheduled = false;
    if (!this.isRunning) return;
    load.longestTurnWaitMs = Math.max(load.longestTurnWaitMs, clock.now() - this.#waitsSince);
    try {
      this.runner.turn();
    } catch (error) {
      this.runner.fail(error);
    }
    // The rest of a turn that has scheduled the next one is no wait.
    if (this.#isScheduled) this.#waitsSince = clock.now();
  };

  /** Wakes the node if it is quiesced. */
  wake(): void {
    if (this.#raft.quiet) this.enqueue({ type: "wake" });
  }

  /**
   * Stops the node with a fatal error. Errors after a normal stop are ignored, because late reads may fail on the closed
   * storage.
   */
  fail(error: unknown): void {
    if (this.state !== "stopped") this.runner.fail(error);
  }
}
