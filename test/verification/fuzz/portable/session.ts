import { toBase64 } from "./bytes.ts";
import { demand, demandEqual, Finding } from "./checks/finding.ts";
import { jsonOf, problemOf } from "./checks/form.ts";
import { checkLine, checkObservation } from "./checks/observation.ts";
import { checkRefused } from "./checks/refused.ts";
import { checkRead, indexOf, shown } from "./checks/rows.ts";
import { isTimeout } from "./checks/timeout.ts";
import { checkWritten, enter } from "./checks/written.ts";
import type { NodeSample } from "./cluster-sample.ts";
import { ask, ClusterSample } from "./cluster-sample.ts";
import type { Circumstances, Expectation, Read, Write } from "./expect/expectation.ts";
import type { Framing } from "./expect/framing.ts";
import { framingOf } from "./expect/framing.ts";
import { expectationOf } from "./expect/route.ts";
import { Ledger } from "./ledger.ts";
import { Readers } from "./readers.ts";
import type { FuzzRequest, Reply, SentRequest, Step } from "./request.ts";
import { describeReply } from "./request.ts";
import type { Pending, Target } from "./target.ts";
import type { Known } from "./tokens.ts";
import { fill } from "./tokens.ts";

/** How long a client that has sent an incomplete request waits before it disconnects. */
const BREAK_OFF_MS = 60;
/** How long to wait for a reply beyond the request's own timeout, on the target's clock. */
const TIMEOUT_MS = 10_000;
/** How far the times of two entries may disagree with the target's clock. */
const CLOCK_SLACK_MS = 60_000;
const CLUSTER_VERSION_WITH_EXPIRY = 8;

/** One fuzzer run. It sends requests in sequence, with blocking reads in the background, and checks the state after each. */
export class Session {
  readonly #target: Target;
  readonly #ledger = new Ledger();
  readonly #readers: Readers;
  /** Per node: the newest index that a read there has shown. */
  readonly #seen: number[];
  #sample: ClusterSample;
  /** The log's time minus the target's clock, once an expiry has shown it. */
  #clockOffset: number | undefined;

  private constructor(target: Target, sample: ClusterSample) {
    this.#target = target;
    this.#sample = sample;
    this.#readers = new Readers(target, this.#ledger);
    this.#seen = target.ids.map(() => 0);
  }

  /** The target's cluster is new: it has a leader and nothing in its store. */
  static async open(target: Target): Promise<Session> {
    return new Session(target, await converged(target));
  }

  /** Resolves with the status of the reply; null where there was none to wait for. */
  async take(step: Step): Promise<number | null> {
    let status: number | null = null;
    if (step.type === "pass") await this.#target.pass(Math.min(step.ms, this.#target.maxPassMs));
    else if (step.type === "hand-over") await this.#transferLeadership();
    else status = await this.#request(step);
    await this.#readers.settle();
    const faults = this.#target.inside?.faults() ?? [];
    demand(faults.length === 0, () => `unforeseen: ${faults.map(textOfFault).join("; ")}`);
    return status;
  }

  // ---- one request ----

  async #request(step: FuzzRequest): Promise<number | null> {
    const node = step.node % this.#target.ids.length;
    const sent = fill(step, this.#knownAt(node));
    const framing = framingOf(sent, this.#target.keepsPaths);
    const request = framing.type === "whole" ? framing.request : sent;
    const expectation = this.#expectationOf(request, framing, node);
    // A follower is not healthy while it still applies the last write.
    if (expectation.type === "health") this.#sample = await converged(this.#target);
    const before = this.#sample;
    const sentAt = this.#target.now();
    const pending = this.#target.send(node, sent);
    if (expectation.type === "read" && this.#mayWait(expectation)) {
      this.#readers.add(expectation, pending, request.method === "HEAD", sentAt);
      return null;
    }
    if (framing.type === "cut") return await this.#breakOff(expectation, pending, request);
    const limitMs = ("timeoutMs" in expectation ? expectation.timeoutMs : 0) + TIMEOUT_MS;
    await this.#target.until(() => pending.reply !== null || pending.failure !== undefined, limitMs);
    const reply = replyOf(pending, limitMs);
    this.#sample = await ClusterSample.take(this.#target);
    try {
      const isHead = request.method === "HEAD";
      if (isTimeout(expectation, reply, isHead)) await this.#reconcile(expectation, reply, node, before);
      else this.#check(expectation, reply, request, node, before);
      await this.#readEntryTime(node);
      // A follower judges its peers by the old cluster version until it has the new one.
      if (this.#sample.level > before.level) this.#sample = await converged(this.#target);
    } catch (error) {
      throw error instanceof Finding
        ? new Finding(`${error.message}\nreply: ${describeReply(reply)}`)
        : error;
    }
    return reply.status;
  }

  #expectationOf(request: SentRequest, framing: Framing, node: number): Expectation {
    if (framing.type === "malformed") return { type: "refused", faults: [framing] };
    return expectationOf(request, this.#circumstancesAt(node));
  }

  /** Disconnects before the whole request is sent. The node may already have rejected the part that arrived. */
  async #breakOff(
    expectation: Expectation,
    pending: Pending,
    { method }: SentRequest,
  ): Promise<number | null> {
    const before = this.#sample;
    await this.#target.until(() => pending.reply !== null || pending.failure !== undefined, BREAK_OFF_MS);
    const { reply } = pending;
    pending.abandon();
    await this.#target.pass(BREAK_OFF_MS);
    this.#sample = await ClusterSample.take(this.#target);
    if (reply !== null) {
      demand(expectation.type === "refused", () => `half a request is answered: ${describeReply(reply)}`);
      checkRefused(expectation.faults, reply, method === "HEAD", leaderOf(before));
    }
    demandEqual(this.#sample.still, before.still, "nothing has changed");
    return reply?.status ?? null;
  }

  #check(
    expectation: Expectation,
    reply: Reply,
    request: SentRequest,
    node: number,
    before: ClusterSample,
  ): void {
    const { type } = expectation;
    const leader = leaderOf(before);
    const isHead = request.method === "HEAD";
    if (type === "write") {
      const index = this.#indexFor(expectation, before);
      const written = enter(expectation, index, this.#ledger);
      checkWritten(expectation, written, reply, leader, this.#ledger);
      demandEqual(this.#sample.lastIndex, index, "one entry more; last index");
      demandEqual(this.#sample.commands, this.#ledger.lines.length, "commands in the log");
      return;
    }
    switch (type) {
      case "refused":
        checkRefused(expectation.faults, reply, isHead, leader);
        break;
      case "read":
        this.#checkRead(expectation, reply, isHead, node);
        break;
      case "command-read":
        this.#checkCommandRead(expectation.key, reply, leader);
        break;
      case "nodes":
        this.#checkIntroduction(reply, node);
        break;
      case "options":
        demandEqual(
          [reply.status, reply.headers.has("allow")],
          [204, true],
          "status, and whether allow is there",
        );
        break;
      default:
        if (isHead) demandEqual(reply.status, 200, "status");
        else
          checkObservation(expectation, reply, {
            self: before.nodes[node]!,
            sample: before,
            ledger: this.#ledger,
          });
    }
    demandEqual(this.#sample.still, before.still, "nothing has changed");
  }

  /** The index of a write's entry. The first expiring put follows the entry that raises the cluster version. */
  #indexFor({ operations }: Write, before: ClusterSample): number {
    const expires = operations.some((one) => one.type === "put" && one.expiry !== undefined);
    return before.lastIndex + (expires && before.level < CLUSTER_VERSION_WITH_EXPIRY ? 2 : 1);
  }

  /** Learns the newest entry's time from one key's moment. All other moments of that entry must then agree with it. */
  async #readEntryTime(node: number): Promise<void> {
    const { undated, times, lastChange } = this.#ledger;
    if (undated === null) return;
    const body = new TextEncoder().encode(JSON.stringify([{ KV: { Verb: "get", Key: undated.key } }]));
    const reply = await ask(this.#target, node, "PUT", "/v1/txn", body);
    const { Results } = jsonOf(reply) as { Results: { KV: { ExpiresAt: number } }[] };
    const time = Results[0]!.KV.ExpiresAt - undated.inMs;
    const offset = time - this.#target.now();
    this.#clockOffset ??= offset;
    demand(Math.abs(offset - this.#clockOffset) < CLOCK_SLACK_MS, () => `ExpiresAt counts from ${time}`);
    times.set(lastChange, time);
  }

  #checkRead(read: Read, reply: Reply, isHead: boolean, node: number): void {
    const index = checkRead(read, reply, isHead, this.#ledger);
    // The index may be that of the keys read, and so lower than an earlier reply's. But those keys must not have changed in
    // between.
    const least = read.isStale ? this.#seen[node]! : this.#ledger.index;
    const isOld = this.#ledger.hasChanged(
      read.key,
      read.form === "rows" || read.form === "keys",
      index,
      least,
    );
    demand(!isOld, () => `x-consul-index ${index} lacks a change up to ${least}`);
    this.#seen[node] = Math.max(least, index);
  }

  #checkCommandRead(key: string, reply: Reply, { id, term }: NodeSample): void {
    demandEqual(reply.status, 200, "status");
    const found = this.#ledger.get(key);
    const index = this.#ledger.lines.length - 1;
    const result = found === null ? null : shownValue(found.value);
    demandEqual(jsonOf(reply), { ok: true, index, term, leader: id, result }, "reply");
  }

  #checkIntroduction(reply: Reply, node: number): void {
    demandEqual(reply.status, 200, "status");
    const { clusterId, id, storeId } = jsonOf(reply) as Record<string, unknown>;
    const self = this.#sample.nodes[node]!;
    demandEqual(
      { clusterId, id, storeId },
      { clusterId: self.clusterId, id: self.id, storeId: self.storeId },
      "who answers",
    );
  }

  /**
   * Updates the ledger after a timeout. A write may have been executed, or may be executed later, unless its outcome is
   * "none".
   */
  async #reconcile(
    expectation: Expectation,
    reply: Reply,
    node: number,
    before: ClusterSample,
  ): Promise<void> {
    // Let messages in flight arrive. This read waits for a stalled node or leader.
    await ask(this.#target, node, "GET", "/v1/kv/?keys");
    await this.#target.pass(Math.min(3000, this.#target.maxPassMs));
    this.#sample = await converged(this.#target);
    if (expectation.type !== "write") {
      demand(this.#sample.lastIndex <= before.lastIndex, () => "a read that gave up has left an entry");
      return;
    }
    const index = this.#indexFor(expectation, before);
    const isDone = this.#sample.lastIndex >= index;
    const { outcome } = problemOf(reply);
    demand(outcome === "none" || outcome === "unknown", () => `outcome ${outcome}`);
    demand(!isDone || outcome === "unknown", () => "carried out, though the outcome was none");
    if (isDone) enter(expectation, index, this.#ledger);
    demandEqual(this.#sample.commands, this.#ledger.lines.length, "commands in the log");
  }

  /** Whether this read may block. A stale read on a lagging node may still return at once. */
  #mayWait({ key, form, blocking }: Read): boolean {
    if (blocking === null || blocking.index === 0 || blocking.index > this.#ledger.index) return false;
    return !this.#ledger.hasChanged(key, form === "rows" || form === "keys", blocking.index);
  }

  // ---- another leader ----

  async #transferLeadership(): Promise<void> {
    const { ids } = this.#target;
    if (ids.length === 1) return;
    const startedAt = this.#target.now();
    // A follower that lacks the last write would lose the election.
    const before = leaderOf(await converged(this.#target));
    const follower = ids.findIndex((id) => id !== before.id);
    const { clusterId, term, id: leaderId } = before;
    const body = new TextEncoder().encode(JSON.stringify({ clusterId, term, leaderId }));
    await ask(this.#target, follower, "POST", "/timeoutNow", body);
    await this.#target.until(() => false, 1);
    this.#sample = await converged(this.#target, term + 1);
    demandEqual(leaderOf(this.#sample).id, ids[follower], "who leads now");
    demandEqual(this.#sample.commands, this.#ledger.lines.length, "commands in the log");
    this.#readers.release(startedAt);
  }

  // ---- the end ----

  /** Checks that every node holds exactly the acknowledged writes, and that its log shows them. */
  async end(): Promise<void> {
    this.#readers.abandon();
    this.#sample = await converged(this.#target);
    const wanted = this.#ledger.list();
    for (const [node, id] of this.#target.ids.entries()) {
      const rows = jsonOf(await ask(this.#target, node, "GET", "/v1/kv/?keys"));
      demandEqual(
        rows,
        wanted.map(({ key }) => key),
        `keys at ${id}`,
      );
      if (wanted.length > 0) {
        const reply = await ask(this.#target, node, "GET", "/v1/kv/?recurse");
        demandEqual(jsonOf(reply), wanted.map(shown), `rows at ${id}`);
        demandEqual(indexOf(reply), this.#ledger.index, `x-consul-index at ${id}`);
      }
      if (this.#target.inside) demandEqual(this.#target.inside.dump(node), wanted, `the store of ${id}`);
      const status = await ask(this.#target, node, "GET", "/status?log=all");
      const { log, logStart } = jsonOf(status) as { log: never[]; logStart: number };
      if (!this.#ledger.mayBeCompacted) demandEqual(logStart, 0, `the first line of ${id}'s log`);
      demandEqual(logStart + log.length, this.#ledger.lines.length, `lines of ${id}'s log`);
      for (const [position, line] of log.entries()) checkLine(line, this.#ledger.lines[logStart + position]!);
    }
  }

  // ---- current state ----

  #knownAt(node: number): Known {
    const { ids } = this.#target;
    const { nodes, lastIndex, level } = this.#sample;
    const { id: leader, term, clusterId } = leaderOf(this.#sample);
    return {
      ...{ index: this.#ledger.index, term, leader, lastIndex, level, clusterId: clusterId ?? "" },
      self: ids[node]!,
      others: ids.filter((_, position) => position !== node),
      storeOf: (id) => nodes.find((one) => one.id === id)?.storeId ?? "no-store",
      modifyIndexOf: (key) => this.#ledger.get(key)?.modifyRevision ?? 0,
    };
  }

  #circumstancesAt(node: number): Circumstances {
    const { ids, secret, token, keepsPaths } = this.#target;
    const { nodes, level } = this.#sample;
    const { id: leader, clusterId } = leaderOf(this.#sample);
    const self = ids[node]!;
    return {
      ...{ secret, token, keepsPaths, self, level, clusterSize: ids.length, clusterId: clusterId ?? "" },
      leads: leader === self,
      storeOf: (id) => nodes.find((one) => one.id === id)?.storeId ?? null,
    };
  }
}

/** Waits until all nodes follow one leader in `term` or later, and have applied its whole log. */
async function converged(target: Target, term = 0): Promise<ClusterSample> {
  const end = target.now() + 30 * TIMEOUT_MS;
  for (;;) {
    const sample = await ClusterSample.take(target);
    const { leader } = sample;
    if (leader !== null && leader.term >= term && leader.commitIndex === leader.lastIndex) return sample;
    demand(target.now() < end, () => `no leader that all follow: ${sample.still}`);
    await target.pass(20);
  }
}

function leaderOf(sample: ClusterSample): NodeSample {
  const leader = sample.nodes.find(({ state }) => state === "Leader");
  demand(leader !== undefined, () => `no leader: ${sample.still}`);
  return leader;
}

function replyOf({ reply, failure }: Pending, limitMs: number): Reply {
  demand(failure === undefined, () => `no reply but ${textOfFault(failure)}`);
  demand(reply !== null, () => `no reply within ${limitMs} ms`);
  return reply;
}

function shownValue(value: Uint8Array): unknown {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
  } catch {
    return { base64: toBase64(value) };
  }
}

function textOfFault(fault: unknown): string {
  return fault instanceof Error ? `${fault.stack}` : String(fault);
}
