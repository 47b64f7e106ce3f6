import { setTimeout as sleep } from "node:timers/promises";
import { Deadline } from "../../../shared/client/deadline.ts";
import type { ClientRequest, ClientTransport } from "../../../shared/client/transport/exchange.ts";
import { createIdempotencyKey, timeoutWithCall } from "../../../shared/protocol/idempotency-key.ts";
import type { Random } from "../../../sim/random.ts";
import type { StoreLoad } from "../../../sim/workloads/store/load.ts";
import type { StoreOperation } from "../../../sim/workloads/store/operation.ts";
import { NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { call } from "../../support/process/http.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import type { CallOutcome, HttpCall } from "./http-call.ts";
import { asSentBy, readReply, toHttpCall } from "./http-call.ts";
import type { IdlePeriods } from "./idle-periods.ts";
import type { Incarnations } from "./incarnations.ts";
import type { Recorder } from "./recorder.ts";

/** Maximum pauses between requests: after a success, and after a failure. */
const maxThinkMs = 40;
const maxPauseMs = 150;
/** How long a client waits beyond the request's timeout before it gives up. */
const graceMs = 400;

/** What all clients of a history share. */
export interface ClientGround {
  readonly nodes: readonly TestNode[];
  /** See `HistoryHarness`. Every third client sends its requests there. */
  readonly front?: string | undefined;
  /** See `HistoryHarness`. */
  readonly hasOlderNodes?: boolean | undefined;
  readonly load: StoreLoad;
  readonly recorder: Recorder;
  readonly incarnations: Incarnations;
  readonly idlePeriods: IdlePeriods;
}

/**
 * A closed-loop client: it sends a request, waits for the response, pauses, and sends the next request. It stays with a node
 * that responds. It never retries an operation that may have been executed.
 */
export class HttpClient {
  readonly #number: number;
  readonly #ground: ClientGround;
  readonly #random: Random;
  /** Undefined for a client that opens a connection for each call, like curl. */
  readonly #transport: ClientTransport | undefined;
  #node: TestNode;
  #stopping = false;

  constructor(number: number, ground: ClientGround, random: Random) {
    this.#number = number;
    this.#ground = ground;
    this.#random = random;
    this.#transport = NODE_TRANSPORTS[number % 4]?.create();
    this.#node = random.pick(ground.nodes);
  }

  /** Resolves when the client has stopped. Rejects if a response is invalid. */
  async run(): Promise<void> {
    const usesFront = this.#ground.front !== undefined && this.#number % 3 === 0;
    while (!this.#stopping) {
      const random = this.#random;
      const timeoutMs = Math.ceil(random.chance(0.2) ? random.between(20, 200) : random.between(500, 2000));
      const operation = this.#ground.load.next(this.#number, random);
      const { type } = await this.#ground.idlePeriods.outside(() =>
        this.ask(usesFront ? null : this.#node, operation, timeoutMs),
      );
      if (type !== "ok" || random.chance(0.05)) {
        if (random.chance(0.7)) this.#node = random.pick(this.#ground.nodes);
      }
      await sleep(random.between(0, type === "ok" ? maxThinkMs : maxPauseMs));
    }
  }

  /** Stops sending requests. `run` still waits for the pending request. */
  stop(): void {
    this.#stopping = true;
  }

  /** `node` null: the Worker chooses. */
  async ask(node: TestNode | null, operation: StoreOperation, timeoutMs: number): Promise<CallOutcome> {
    const { recorder, load, incarnations, hasOlderNodes } = this.#ground;
    const asked = toHttpCall(operation, timeoutMs, this.#random.chance(0.4));
    const recorded = asSentBy(asked, operation, hasOlderNodes);
    const run = node === null ? incarnations.alone() : incarnations.of(node);
    const invocation = recorder.invoke(this.#number, node?.id ?? "the Worker", run, recorded);
    const outcome = await this.#call(node, operation, asked, timeoutMs);
    recorder.end(
      node === null || incarnations.of(node) === run
        ? invocation
        : { ...invocation, run: incarnations.alone() },
      outcome,
    );
    if (outcome.type === "ok") load.heard(this.#number, operation, outcome.answer);
    return outcome;
  }

  async #call(
    node: TestNode | null,
    operation: StoreOperation,
    asked: HttpCall,
    timeoutMs: number,
  ): Promise<CallOutcome> {
    const { method, body } = asked;
    // With an idempotency key, the Worker may send a write to a second node.
    const hasKey = node === null && operation.type === "write" && this.#random.chance(0.7);
    const timeout = hasKey
      ? timeoutWithCall(timeoutMs, createIdempotencyKey(Date.now() + 30_000))
      : timeoutMs;
    const path = asked.path.replace(/timeout=\d+/, `timeout=${timeout}`);
    const heldMs =
      operation.type === "read" && operation.mode.type === "blocking" ? operation.mode.waitMs : 0;
    const options = {
      method,
      timeoutMs: timeoutMs + heldMs + graceMs,
      ...(body !== undefined && { body }),
    };
    if (node !== null && this.#transport !== undefined) {
      const deadline = new Deadline(options.timeoutMs);
      const request = { method, target: path, body } as ClientRequest;
      const exchanged = await this.#transport(node.url, request, deadline, () => undefined);
      deadline.dispose();
      if (exchanged?.type !== "reply") return { type: exchanged?.type === "unsent" ? "none" : "unknown" };
      const { status, headers, body: bytes } = exchanged.reply;
      const fields = new Proxy({}, { get: (_, name: string) => headers.get(name) ?? undefined });
      return readReply(operation, asked, { status, headers: fields, text: Buffer.from(bytes).toString() });
    }
    const reply = await call(`${node?.url ?? this.#ground.front}${path}`, options).catch(
      (error: NodeJS.ErrnoException) => error,
    );
    if (!(reply instanceof Error)) return readReply(operation, asked, reply);
    // A refused connection means that nothing of this call was sent: each call has a connection of its own.
    return { type: reply.code === "ECONNREFUSED" ? "none" : "unknown" };
  }
}
