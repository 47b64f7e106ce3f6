import { call } from "../process/http.ts";
import type { Sandbox } from "../process/sandbox.ts";
import { until } from "../until.ts";
import { eachAtOnce, objectsOf } from "./counted-groups.ts";
import { MiniflareEdge } from "./miniflare-edge.ts";
import type { ObjectCounts } from "./object-counts.ts";
import { minus, totalsOf } from "./object-counts.ts";

/** Starts records-worker.ts. Its class `Replayed` uses `defineStateMachine`, and `Changed` uses `defineObject`. */
export function openRecordsEdge(sandbox: Sandbox, wrapsCalls = false): Promise<MiniflareEdge> {
  return MiniflareEdge.open(sandbox, {
    entry: "test/worker/support/records-worker.ts",
    binding: "REPLAYED",
    className: "Replayed",
    otherClasses: { CHANGED: "Changed" },
    isCalm: true,
    wrapsCalls,
  });
}

/** A group of records-worker.ts. The methods that return counts measure until the group has quiesced. */
export class RecordGroup {
  readonly #edge: MiniflareEdge;
  readonly #className: string;
  readonly #records: number;
  readonly #padding: number;
  readonly #name: string;
  #visits = 0;

  /** Each record has about 200 bytes, plus `padding`. */
  constructor(edge: MiniflareEdge, className: "Replayed" | "Changed", records: number, padding = 0) {
    this.#edge = edge;
    this.#className = className;
    this.#records = records;
    this.#padding = padding;
    this.#name = `${records}-${padding}`;
  }

  async fill(): Promise<void> {
    await this.#send(`fill/${this.#records}`);
    if (this.#padding > 0) await this.#send(`pad/${this.#padding}`);
  }

  /** Sends `count` commands, each for a different record. */
  async visit(count: number, atOnce = 1): Promise<void> {
    const ids = Array.from({ length: count }, () => (7919 * this.#visits++) % this.#records);
    await eachAtOnce(ids, atOnce, (id) => this.#send(`visit/${id}`));
  }

  async use(count: number): Promise<ObjectCounts> {
    const before = await this.quiet();
    await this.visit(count, 16);
    return minus(await this.quiet(), before);
  }

  async wake(): Promise<ObjectCounts> {
    await this.evict();
    return await this.use(1);
  }

  async #send(command: string): Promise<void> {
    const { status, text } = await call(`${this.#edge.url}/${this.#className}/${this.#name}/${command}`);
    if (status !== 200) throw new Error(`${command} returned ${status} ${text}`);
  }

  quiet(): Promise<ObjectCounts> {
    return until("the group has quiesced", async () => {
      const totals = await totalsOf(this.#edge, this.#className);
      return totals.isAwake === 0 && totals;
    });
  }

  async evict(): Promise<void> {
    await this.quiet();
    await this.#edge.evict(objectsOf(this.#name), this.#className);
  }
}
