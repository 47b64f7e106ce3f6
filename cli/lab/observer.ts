import { setTimeout as sleep } from "node:timers/promises";
import { replyOrReason } from "../support/http-json.ts";
import type { HarnessEvents } from "./harness/harness.ts";
import { Journal } from "./journal.ts";
import { LabViolation } from "./rules.ts";
import { SafetyChecker } from "./safety.ts";
import type { Sample, Status } from "./status.ts";
import { readLabStatus } from "./status.ts";
import { seconds, shortened } from "./words.ts";

export const ASK_EVERY_MS = 50;
const ASK_TIMEOUT_MS = 3000;
const CHECK_EVERY_MS = 10;

interface NodeWatch {
  readonly url: string;
  readonly sinceMs: number;
  sample: Sample | null;
  /** When `sample` was asked for. */
  askedMs: number;
  /** Why the last question brought no sample. */
  problem: string;
}

/** Polls the status of the running nodes, and has each response checked. */
export class Observer implements HarnessEvents {
  readonly journal = new Journal();
  readonly safety = new SafetyChecker();
  /** Each node's last answer, also of one that is down. */
  readonly last = new Map<string, Sample>();
  /** How long a program gets for anything that it must do. */
  patienceMs: number;
  readonly #watches = new Map<string, NodeWatch>();
  /** The first reason to end the lab. */
  #failure: unknown = null;

  constructor(patienceMs: number) {
    this.patienceMs = patienceMs;
  }

  printed(id: string, line: string): void {
    this.journal.write(id, line);
  }

  ended(id: string, how: string): void {
    const atMs = this.journal.now;
    this.journal.change(id, { state: "Down" });
    // Its last lines may still be in the pipe.
    setTimeout(() => {
      const lines = this.journal.printedBy(id).slice(-30);
      const line = lines.findLast((one) => /error|exception/i.test(one) && !/^\s/.test(one)) ?? lines.at(-1);
      const evidence = `node ${id} exited at ${seconds(atMs)} (${how})${line === undefined ? " without a word" : `: ${line}`}`;
      this.fail(new LabViolation(this.last.has(id) ? "answers" : "starts", evidence));
    }, 100);
  }

  /** The wait that is under way, or the next, throws this. */
  fail(error: unknown): void {
    this.#failure ??= error;
  }

  /** From now on the node has to answer. */
  watch(id: string, url: string): void {
    const sinceMs = this.journal.now;
    const watch = { url: `${url}/status`, sinceMs, sample: null, askedMs: -1, problem: "no answer" };
    this.#watches.set(id, watch);
    this.#follow(id, watch).catch((error) => this.fail(error));
  }

  forget(id: string): void {
    this.#watches.delete(id);
  }

  async #follow(id: string, watch: NodeWatch): Promise<void> {
    while (this.#watches.get(id) === watch) {
      const askedMs = this.journal.now;
      const status = await askStatus(watch.url);
      if (this.#watches.get(id) !== watch || this.#failure !== null) return;
      if (typeof status === "string") {
        watch.problem = status;
        if (watch.sample !== null) this.journal.change(id, { state: "No answer" });
      } else {
        const sample = { ...status, id, atMs: this.journal.now };
        this.last.set(id, sample);
        this.journal.change(id, { state: sample.role, term: sample.term });
        this.safety.check(sample, watch.sample);
        Object.assign(watch, { sample, askedMs });
      }
      await sleep(ASK_EVERY_MS);
    }
  }

  /**
   * Waits until `find` finds something in the newest answers of all watched nodes. Only answers asked for after this call
   * count. null: nothing was found within `limitMs`. Throws a Violation for a wrong answer, or a missing one.
   */
  async until<Found>(
    find: (samples: readonly Sample[]) => Found | false | undefined,
    limitMs = this.patienceMs,
  ): Promise<Found | null> {
    const fromMs = this.journal.now;
    for (; ; await sleep(CHECK_EVERY_MS)) {
      if (this.#failure !== null) throw this.#failure;
      for (const [id, watch] of this.#watches) this.#checkAnswers(id, watch);
      const watches = [...this.#watches.values()];
      const oldestMs = Math.min(...watches.map(({ askedMs }) => askedMs));
      if (oldestMs < fromMs) continue;
      const found = find(watches.map(({ sample }) => sample!).sort((a, b) => a.id.localeCompare(b.id)));
      if (found !== false && found !== undefined) return found;
      if (oldestMs > fromMs + limitMs) return null;
    }
  }

  /** Keeps checking for a while. */
  async watchFor(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  #checkAnswers(id: string, { sample, sinceMs, url, problem }: NodeWatch): void {
    const silentMs = this.journal.now - (sample?.atMs ?? sinceMs);
    // A program may have to be compiled when it starts.
    if (silentMs < (sample === null ? 2 : 1) * this.patienceMs) return;
    const last = this.last.get(id);
    if (last === undefined)
      throw new LabViolation(
        "starts",
        `node ${id} does not answer GET ${url} within ${seconds(silentMs)}: ${problem}`,
      );
    const since =
      sample === null
        ? `since it came back at ${seconds(sinceMs)}`
        : `since ${seconds(last.atMs)}, when it was ${last.role}`;
    throw new LabViolation(
      "answers",
      `node ${id} hangs: it does not answer GET /status ${since} (${problem})`,
    );
  }
}

/** The status, or why there is none. */
async function askStatus(url: string): Promise<Status | string> {
  const reply = await replyOrReason(url, { timeoutMs: ASK_TIMEOUT_MS });
  if (typeof reply === "string") return reply;
  if (reply.status !== 200) return `HTTP ${reply.status}`;
  if (reply.body === undefined) return "the answer is not JSON";
  const shown = () => shortened(JSON.stringify(reply.body), 120);
  return readLabStatus(reply.body) ?? `no "state" is Follower, Candidate or Leader in ${shown()}`;
}
