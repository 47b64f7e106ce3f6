import { setTimeout as sleep } from "node:timers/promises";
import { checkStore } from "../../../sim/workloads/store/checker.ts";
import type { StoreOperation } from "../../../sim/workloads/store/operation.ts";
import { call } from "../../support/process/http.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";
import type { CallOutcome } from "./http-call.ts";
import { readReply, toHttpCall } from "./http-call.ts";
import { Recorder } from "./recorder.ts";

/** A history on one key: one client writes 1, 2, 3, … while each of the others reads at a fixed node. */
export class OneKeyClients {
  readonly #recorder = new Recorder();
  readonly #loops: Promise<void>[];
  #stopping = false;

  /** `writeAt`: the nodes that the writer uses in turn. */
  constructor(key: string, readAt: readonly TestNode[], writeAt: readonly TestNode[]) {
    const get = { type: "read", form: "text", target: { key }, mode: { type: "linearizable" } } as const;
    const set = (value: number): StoreOperation => ({
      type: "write",
      form: "text",
      atomic: true,
      steps: [{ type: "put", key, value: String(value), on: null }],
    });
    this.#loops = [
      this.#repeat((count) => this.#ask(0, writeAt[count % writeAt.length]!, set(count), 1_000)),
      ...readAt.map((node, at) => this.#repeat(() => this.#ask(at + 1, node, get, 10_000))),
    ];
  }

  /** The number of acknowledged writes. */
  get acknowledged(): number {
    return this.#recorder.calls.filter(({ answer }) => answer?.type === "write").length;
  }

  async moreWrites(count: number): Promise<void> {
    const wanted = this.acknowledged + count;
    await until(`${count} more writes`, () => this.acknowledged >= wanted);
  }

  async moreReads({ id }: TestNode, count: number): Promise<void> {
    const done = () =>
      this.#recorder.calls.filter(({ node, answer }) => node === id && answer?.type === "read").length;
    const wanted = done() + count;
    await until(`${count} more reads at ${id}`, () => done() >= wanted);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await Promise.all(this.#loops);
  }

  /** Why the history is not linearizable; null if it is. */
  refutation(): string | null {
    return checkStore(this.#recorder.calls);
  }

  async #repeat(ask: (count: number) => Promise<CallOutcome>): Promise<void> {
    for (let count = 1; !this.#stopping; count++) {
      if ((await ask(count)).type !== "ok") await sleep(20);
    }
  }

  async #ask(
    client: number,
    node: TestNode,
    operation: StoreOperation,
    timeoutMs: number,
  ): Promise<CallOutcome> {
    const invocation = this.#recorder.invoke(client, node.id, 1, operation);
    const request = toHttpCall(operation, timeoutMs, false);
    const reply = await call(`${node.url}${request.path}`, request).catch(() => null);
    const outcome: CallOutcome = reply === null ? { type: "unknown" } : readReply(operation, request, reply);
    this.#recorder.end(invocation, outcome);
    return outcome;
  }
}
