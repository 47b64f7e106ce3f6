import { setTimeout as sleep } from "node:timers/promises";
import { fieldsOf } from "../../../shared/util/json.ts";
import type { JsonReply } from "../../support/cluster/http-json.ts";
import { replyOrReason } from "../../support/cluster/http-json.ts";
import type { Exchange } from "../evidence/exchange.ts";
import { messageText } from "../evidence/exchange.ts";
import { Journal } from "../evidence/journal.ts";
import type { HttpMessage } from "../evidence/rpcs/http-reader.ts";
import { Inference } from "../evidence/rpcs/inference.ts";
import type { EndedRpc } from "../evidence/rpcs/traffic.ts";
import { Traffic } from "../evidence/rpcs/traffic.ts";
import { LabViolation } from "../evidence/rules.ts";
import { SafetyChecker } from "../evidence/safety.ts";
import type { Sample, Status } from "../evidence/status.ts";
import { readLabStatus } from "../evidence/status.ts";
import { StatusLogs } from "../evidence/status-logs.ts";
import { inTerm, seconds, shortened } from "../evidence/words.ts";
import type { HarnessEvents } from "../harness/harness.ts";
import { Transcript } from "./transcript.ts";

export const ASK_EVERY_MS = 50;
const ASK_TIMEOUT_MS = 3000;
const CHECK_EVERY_MS = 10;
/** A node that needs longer for /status counts as paused. */
export const PAUSE_MS = 500;
/** The time between two samples counts towards a wait only up to this limit, because a paused node cannot act. */
const MAX_COUNTED_GAP_MS = 250;
const MAX_STATUS_LENGTH = 1200;

interface NodeWatch {
  readonly url: string;
  /** When the timeout for the node's response started. */
  sinceMs: number;
  sample: Sample | null;
  /** When `sample` was requested. */
  askedMs: number;
  /** Why the last request returned no sample. */
  problem: string;
  /** `problem` is an HTTP status other than 200. */
  isHttpError?: boolean | undefined;
}

/** An answered RequestVote, with the last samples of voter and candidate before it. */
interface SeenVote {
  readonly rpc: EndedRpc;
  readonly voter: Sample;
  readonly candidate: Sample;
}

/** Why a request for /status returned no usable status. */
interface NoStatus {
  readonly problem: string;
  /** The node runs, but has no /status route, or reports no role there. */
  readonly isAbsent: boolean;
  readonly isHttpError?: boolean;
}

/** Polls the status of the running nodes, fills in missing fields from their RPCs, and checks each sample for safety. */
export class Observer implements HarnessEvents {
  readonly journal: Journal;
  readonly inference = new Inference();
  readonly traffic: Traffic;
  readonly votes: SeenVote[] = [];
  readonly safety = new SafetyChecker();
  readonly statusLogs = new StatusLogs();
  readonly transcript = new Transcript();
  /** The last request for each node's /status. A node without that route has none. */
  readonly statusReplies = new Map<string, Exchange>();
  /** Each node's last sample, including nodes that are down. */
  readonly last = new Map<string, Sample>();
  /** The timeout for anything that the program must do. */
  waitTimeoutMs: number;
  /** What is polled at each node. */
  statusPath = "/status";
  /** The token for those requests. */
  token: string | null = null;
  /** Whether a node has exited unexpectedly. */
  hasExit = false;
  /** When the last pause of a node ended, or -1. The pauses of an excused node do not count. */
  pausedMs = -1;
  readonly #mayInfer: boolean;
  readonly #watches = new Map<string, NodeWatch>();
  #excused: string | null = null;
  /** The first error that was reported. Every wait then throws it. */
  #failure: unknown = null;

  /** With `mayInfer`, the program need not have a /status route: its state is inferred from RPCs. */
  constructor(waitTimeoutMs: number, journal = new Journal(), mayInfer = false) {
    this.waitTimeoutMs = waitTimeoutMs;
    this.journal = journal;
    this.#mayInfer = mayInfer;
    this.traffic = new Traffic(() => journal.now, {
      began: (rpc) => {
        const { type, term } = rpc.request;
        if (type === "vote" && term !== null) journal.recordCandidacy(rpc.from, term);
        this.inference.began(rpc);
        this.#inferNow(rpc.from);
      },
      ended: (rpc) => {
        const [voter, candidate] = [this.last.get(rpc.to), this.last.get(rpc.from)];
        if (rpc.request.type === "vote" && rpc.reply !== null && voter && candidate)
          this.votes.push({ rpc, voter, candidate });
        this.inference.ended(rpc);
        this.#inferNow(rpc.to);
      },
    });
  }

  connected(): void {
    this.traffic.isAny = true;
  }

  answered(from: string, to: string): void {
    this.traffic.answered(from, to);
  }

  ran(id: string, line: string): void {
    this.transcript.startLines.set(id, line);
  }

  recordRpc(from: string, to: string, request: HttpMessage): (reply: HttpMessage | null) => void {
    return this.traffic.record(from, to, request);
  }

  printed(id: string, line: string): void {
    this.journal.write(id, line);
  }

  ended(id: string, how: string): void {
    const atMs = this.journal.now;
    this.hasExit = true;
    this.journal.change(id, { state: "Down" });
    // Wait briefly, because the node's last lines may still be in the pipe.
    setTimeout(() => {
      const line = this.journal.lastErrorOf(id) ?? this.journal.printedBy(id).at(-1);
      const evidence = `node ${id} exited at ${seconds(atMs)} (${how})${line === undefined ? " and printed nothing" : `: ${line}`}`;
      this.fail(
        new LabViolation(this.last.has(id) ? "answers" : "starts", evidence, { node: id, symptom: "exit" }),
      );
    }, 100);
  }

  /** Makes the current or the next wait throw `error`. */
  fail(error: unknown): void {
    this.#failure ??= error;
  }

  /** Starts polling a node, which must respond from now on. `onAnswer` is awaited before the first response counts. */
  watch(id: string, url: string, onAnswer?: () => Promise<void> | undefined): void {
    const sinceMs = this.journal.now;
    const watch = { url: url + this.statusPath, sinceMs, sample: null, askedMs: -1, problem: "no response" };
    this.#watches.set(id, watch);
    this.#follow(id, watch, onAnswer).catch((error) => this.fail(error));
  }

  /**
   * Lets one node leave /status unanswered without failing the scenario, until this method is called again. A cut-off leader
   * with a single-threaded server may be blocked while a write waits for a majority.
   */
  excuse(id: string | null): void {
    const watch = this.#watches.get(this.#excused ?? "");
    if (watch !== undefined) watch.sinceMs = this.journal.now;
    this.#excused = id;
  }

  forget(id: string): void {
    this.#watches.delete(id);
  }

  async #follow(id: string, watch: NodeWatch, onAnswer?: () => Promise<void> | undefined): Promise<void> {
    const isWatched = () => this.#watches.get(id) === watch && this.#failure === null;
    for (; isWatched(); await sleep(ASK_EVERY_MS)) {
      const askedMs = this.journal.now;
      const wasExcused = id === this.#excused;
      const reply = await replyOrReason(watch.url, { timeoutMs: ASK_TIMEOUT_MS, token: this.token });
      if (!isWatched()) return;
      if (!wasExcused && this.journal.now - askedMs > PAUSE_MS) this.pausedMs = this.journal.now;
      const status = statusIn(reply);
      if ("problem" in status && status.isAbsent) this.statusReplies.delete(id);
      else this.statusReplies.set(id, statusExchange(id, askedMs, reply));
      const hasShownRole = this.last.has(id) && !this.last.get(id)?.isRoleInferred;
      if ("problem" in status && !(status.isAbsent && this.#mayInfer && !hasShownRole)) {
        watch.problem = status.problem;
        watch.isHttpError = status.isHttpError;
        if (watch.sample !== null) this.journal.change(id, { state: "No answer" });
        continue;
      }
      if (watch.sample === null) await onAnswer?.();
      const atMs = this.journal.now;
      this.#take(
        watch,
        "problem" in status ? this.#inferred(id, atMs) : this.#withLog({ ...status, id, atMs, askedMs }),
      );
      watch.askedMs = askedMs;
    }
  }

  #inferred(id: string, atMs: number): Sample {
    const { role, term, heardMs: askedMs } = this.inference.roleOf(id);
    const noLog = { log: null, logStart: 0, logLength: null, commitIndex: null };
    return this.#withLog({ id, role, term, ...noLog, atMs, askedMs, isRoleInferred: true });
  }

  #withLog(sample: Sample): Sample {
    if (!this.#mayInfer) return sample;
    const read = { ...sample, ...this.statusLogs.read(sample, this.inference.commands) };
    if (read.log !== null) return read;
    return { ...read, log: this.inference.logOf(sample.id), isLogInferred: true };
  }

  /** Samples a node's inferred role at once, because the role may change again before the next poll. */
  #inferNow(id: string): void {
    const watch = this.#watches.get(id);
    const { role, term } = this.inference.roleOf(id);
    const last = watch?.sample;
    if (
      !watch ||
      !last?.isRoleInferred ||
      (last.role === role && last.term === term) ||
      this.#failure !== null
    )
      return;
    try {
      this.#take(watch, this.#inferred(id, this.journal.now));
    } catch (error) {
      this.fail(error);
    }
  }

  /** Records a sample and checks it. Throws a LabViolation. */
  #take(watch: NodeWatch, sample: Sample): void {
    this.last.set(sample.id, sample);
    this.journal.change(sample.id, { state: sample.role, term: sample.term });
    this.safety.check(sample, watch.sample);
    if (sample.isLogInferred && this.inference.violation !== null) throw this.inference.violation;
    if (sample.role === "Candidate" && !sample.isRoleInferred)
      checkYields(this.traffic, sample, watch.sample);
    watch.sample = sample;
  }

  /**
   * Waits until `find` returns a result for the newest samples of all watched nodes. Only samples requested after this call
   * count. Returns null after `limitMs`, which pauses of the nodes extend by at most `waitTimeoutMs`. Throws a LabViolation
   * for a wrong or missing response.
   */
  async until<Found>(
    find: (samples: readonly Sample[]) => Found | false | undefined,
    limitMs = this.waitTimeoutMs,
  ): Promise<Found | null> {
    const fromMs = this.journal.now;
    let [countedMs, countedToMs] = [0, fromMs];
    for (; ; await sleep(CHECK_EVERY_MS)) {
      if (this.#failure !== null) throw this.#failure;
      const due = [...this.#watches].filter(([id]) => id !== this.#excused);
      for (const [id, watch] of due) this.#checkAnswers(id, watch);
      const watches = [...this.#watches.values()];
      const oldestMs = Math.min(...due.map(([, { askedMs }]) => askedMs));
      if (oldestMs < fromMs) continue;
      const found = find(watches.map(({ sample }) => sample!).sort((a, b) => a.id.localeCompare(b.id)));
      if (found !== false && found !== undefined) return found;
      countedMs += Math.min(oldestMs - countedToMs, MAX_COUNTED_GAP_MS);
      countedToMs = oldestMs;
      if (countedMs > limitMs || oldestMs > fromMs + limitMs + this.waitTimeoutMs) return null;
    }
  }

  /** Keeps polling the nodes and checking their status for `ms` milliseconds. */
  async watchFor(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  #checkAnswers(id: string, { sample, sinceMs, askedMs, url, problem, isHttpError }: NodeWatch): void {
    const silentMs = this.journal.now - Math.max(askedMs, sinceMs);
    // Allow twice the time for the first response, because the program may be compiled at its start.
    if (silentMs < (sample === null ? 2 : 1) * this.waitTimeoutMs) return;
    const last = this.last.get(id);
    const symptom = isHttpError ? "wrong-answer" : "silence";
    if (last === undefined)
      throw new LabViolation(
        "starts",
        `node ${id} did not respond to GET ${url} within ${seconds(silentMs)}: ${problem}`,
        { node: id, symptom },
      );
    const since =
      sample === null
        ? `since it restarted at ${seconds(sinceMs)}`
        : `since ${seconds(askedMs)}, when it was ${last.role}`;
    throw new LabViolation(
      "answers",
      `node ${id} is unresponsive: it has not responded to GET /status ${since} (${problem})`,
      { node: id, symptom },
    );
  }
}

/** Checks that a candidate becomes a follower once it has responded to the leader of its own term. */
function checkYields(traffic: Traffic, { id, term, askedMs, atMs }: Sample, before: Sample | null): void {
  // Confirm that the node is a candidate in this term, by its previous status or by its RequestVote. One status is not
  // enough: a /status handler without a lock can show the new role with the old term.
  const hasStood =
    (before?.role === "Candidate" && before.term === term) ||
    traffic.ofType("vote").some(({ from, request }) => from === id && request.term === term);
  // Skip the check if the program uses pre-vote, because a node may then be a candidate again in the same term.
  if (!hasStood || traffic.ofType("pre-vote").length > 0) return;
  const rpc = traffic
    .appendsTo(id)
    .find(
      ({ request, reply, endMs }) =>
        endMs < askedMs && request.term === term && (reply?.term ?? reply?.isYes ?? null) !== null,
    );
  if (rpc === undefined) return;
  throw new LabViolation(
    "elects-leader",
    `${id} does not follow the leader of its own term: at ${seconds(atMs)} it is still Candidate${inTerm(term)}`,
    {
      node: id,
      symptom: "wrong-answer",
      cause: {
        rpcs: [rpc],
        text: `At ${seconds(rpc.endMs)} ${id} responded to AppendEntries from leader ${rpc.from}${inTerm(term)}, but remained a candidate.`,
        hint: `In the ${rpc.request.route} handler, a candidate must become a follower when the leader's term equals its own, not only when it is higher.`,
      },
    },
  );
}

function statusExchange(to: string, atMs: number, reply: JsonReply | string): Exchange {
  const asked = { atMs, from: "lab", to, request: "GET /status" };
  if (typeof reply === "string") return { ...asked, reply };
  // Omit Raft Lite's `raft` field, which is several times as long as the fields that the course uses.
  const { raft, ...fields } = fieldsOf(reply.body);
  const body = raft === undefined ? (reply.text ?? "") : JSON.stringify(fields).replace(/}$/, ',"raft":{…}}');
  return {
    ...asked,
    reply: messageText(reply.status === 200 ? "" : `HTTP ${reply.status}`, body, MAX_STATUS_LENGTH),
  };
}

function statusIn(reply: JsonReply | string): Status | NoStatus {
  if (typeof reply === "string") return { problem: reply, isAbsent: false };
  const { status, body } = reply;
  const { code, detail } = fieldsOf(body);
  if (code === "protected")
    return {
      problem: messageText(`HTTP ${status}`, String(detail), 500),
      isAbsent: false,
      isHttpError: true,
    };
  if (status !== 200)
    return { problem: `HTTP ${status}`, isAbsent: status < 500 || status === 501, isHttpError: true };
  const shown = () => shortened(JSON.stringify(body) ?? "a non-JSON response", 120);
  return (
    readLabStatus(body) ?? {
      problem: `expected a "state" of Follower, Candidate or Leader in ${shown()}`,
      isAbsent: true,
    }
  );
}
