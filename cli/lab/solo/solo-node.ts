import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { parseJson } from "../../../shared/util/json.ts";
import type { JsonReply } from "../../support/cluster/http-json.ts";
import { NOT_LISTENING, replyOrReason } from "../../support/cluster/http-json.ts";
import type { SoloPlace } from "../cluster/clusters.ts";
import { errorsIn, lastError } from "../cluster/printed-errors.ts";
import type { Exchange } from "../evidence/exchange.ts";
import { messageText } from "../evidence/exchange.ts";
import type { Line } from "../evidence/journal.ts";
import type { RpcRequest } from "../evidence/rpcs/rpc.ts";
import { readReply, readRpc } from "../evidence/rpcs/rpc.ts";
import type { Status } from "../evidence/status.ts";
import { readLabStatus } from "../evidence/status.ts";
import { rejectRequest } from "../harness/reject-connection.ts";
import type { ShellRun } from "../harness/shell-run.ts";
import { runNode } from "../harness/shell-run.ts";
import { need, retryUnless, Skip } from "./check.ts";
import type { Identity, RequestValues, SampleReply, SampleRequest } from "./messages.ts";
import { rawEntries, requestFrom } from "./messages.ts";
import type { NodeCall } from "./played-peer.ts";
import { PlayedPeer, Samples, VOTES } from "./played-peer.ts";

/** How long the node gets to handle a reply before the lab looks at the result. No failure depends on it. */
export const HANDLING_MS = 30;
const POLL_MS = 5;
/** A dropped call fails after this time, so that a node that retries at once causes no tight loop. */
const DROP_MS = 20;
/** A node that exits closes its connections before the lab learns of the exit. */
const EXIT_MS = 500;
const DEADLOCK_HINT = "It may be deadlocked: never hold a lock while you wait for a peer, or take it twice";
const TIMER_HINT = "Check that its election timer runs again whenever it becomes a follower";
/** The gap between the terms that the peers use. The node does not get that far by its own timeouts. */
const TERM_STEP = 10;

function isHang(reply: JsonReply | string): boolean {
  return typeof reply === "string" && reply.startsWith("no response");
}

/** Runs node A of the tested program, and plays its peers B and C. Each `fresh` starts over with a new node. */
export class SoloNode {
  readonly samples = new Samples();
  readonly url: string;
  B!: PlayedPeer;
  C!: PlayedPeer;
  /** The current node's requests, oldest first. */
  calls: NodeCall[] = [];
  /** The exchanges with the current node that a failure shows. */
  shown: Pick<NodeCall, "exchange">[] = [];
  startLine = "";
  /** When the current node was first started. */
  freshMs = 0;
  /** A sentence for each way in which a node has exited by itself. */
  readonly exits = new Set<string>();
  readonly place: SoloPlace;
  readonly #ids: readonly [Identity, Identity, Identity];
  readonly #servers = [0, 1].map((at) =>
    createServer((request, response) => {
      this.#receive([this.B, this.C][at]!, request, response).catch(() => response.destroy());
    }),
  );
  #directory = "";
  #run: ShellRun | null = null;
  #exit: Promise<string> | null = null;
  /** It is kept for the next node, because a program that ignores `{dir}` resumes its term. */
  #highestTerm = 0;

  constructor(place: SoloPlace, ports: readonly number[]) {
    const identity = (at: number): Identity => ({ id: "ABC"[at]!, port: ports[at]! });
    this.#ids = [identity(0), identity(1), identity(2)];
    this.place = place;
    this.url = `http://${LOCAL_HOST}:${ports[0]}`;
  }

  async fresh(): Promise<void> {
    await this.#kill();
    this.B = new PlayedPeer(this.#ids[1], this.samples);
    this.C = new PlayedPeer(this.#ids[2], this.samples);
    [this.calls, this.shown] = [[], []];
    this.#directory = mkdtempSync(join(this.place.scratch, "solo-"));
    for (const [at, server] of this.#servers.entries())
      if (!server.listening) await once(server.listen(this.#ids[at + 1]!.port, LOCAL_HOST), "listening");
    this.freshMs = this.place.journal.now;
    await this.#start("starts a fresh A");
  }

  /** Kills the node, and starts it on the same directory. */
  async restart(): Promise<void> {
    await this.#kill();
    this.shown.push({ exchange: this.#exchange("lab", "A", "kill -9, and restart", "(restarted)") });
    await this.#start("restarts A");
  }

  /** The exchanges that a failure shows, from the start of the current node. */
  get evidence(): Exchange[] {
    const start = { ...this.#exchange("lab", "A", "start a fresh node", "(started)"), atMs: this.freshMs };
    return [start, ...this.shown.map(({ exchange }) => exchange)].sort((a, b) => a.atMs - b.atMs);
  }

  /** The lab's actions and the current node's output. */
  get lines(): Line[] {
    return this.place.journal.lines.filter(({ atMs }) => atMs >= this.freshMs);
  }

  get #output(): Line[] {
    return this.lines.filter(({ id }) => id === "A");
  }

  async #start(action: string): Promise<void> {
    // The shell may end before the node's own process has closed its port.
    await this.until("A did not release its port", async () => !(await this.#isListening()));
    const { commandOf, journal } = this.place;
    const peers = [this.B, this.C].map(({ id, port }) => ({ id, address: `${LOCAL_HOST}:${port}` }));
    this.startLine = commandOf({ ...this.#ids[0], directory: this.#directory, peers });
    journal.write(null, action);
    const run = runNode(this.startLine, (line) => journal.write("A", line));
    this.#run = run;
    void run.ended.then((how) => {
      if (this.#run === run) this.#exit = this.#recordExit(how);
    });
    await this.until("A did not start listening", () => this.#isListening());
  }

  async #recordExit(how: string): Promise<string> {
    // The last output may still be in the pipe.
    await sleep(HANDLING_MS);
    const error = lastError(this.#output);
    const exit = `A exited (${how})${error === undefined ? "" : ` after printing: ${error}`}`;
    this.exits.add(exit);
    return exit;
  }

  async #isListening(): Promise<boolean> {
    return (await this.#request("/status")) !== NOT_LISTENING;
  }

  async close(): Promise<void> {
    await this.#kill();
    for (const server of this.#servers) server.close();
  }

  async #kill(): Promise<void> {
    const run = this.#run;
    this.#run = null;
    await this.#exit;
    this.#exit = null;
    run?.signal("SIGKILL");
    await run?.ended;
    for (const server of this.#servers) server.closeAllConnections();
  }

  async #receive(to: PlayedPeer, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { calls } = this;
    const [path, raw] = [request.url!, await text(request)];
    const rpc = readRpc({ line: `${request.method} ${path} HTTP/1.1`, body: raw });
    const exchange = this.#exchange("A", to.id, messageText(rpc.route, raw), "(the lab dropped the request)");
    const isOpen = (): boolean => request.socket.writable;
    const body = parseJson(raw);
    let endMs = isOpen() ? undefined : exchange.atMs;
    response.once("close", () => (endMs = this.place.journal.now));
    const waitedMs = (): number => (endMs ?? this.place.journal.now) - exchange.atMs;
    const from = this.#ids[0];
    const call: NodeCall = { path, body, rpc, from, to, isOpen, waitedMs, isAnswered: false, exchange };
    this.samples.addRequest(call);
    this.#highestTerm = Math.max(this.#highestTerm, rpc.term ?? 0);
    calls.push(call);
    const delivery = to.gets(call);
    const reply = delivery === false ? null : to.respond(call);
    if (reply === null) return rejectRequest(await sleep(DROP_MS, request));
    call.exchange = { ...exchange, reply: "(the lab withheld the reply)" };
    await delivery;
    const json = JSON.stringify(reply.body);
    const delay = delivery === true ? "" : `(delayed until ${(this.place.journal.now / 1000).toFixed(2)} s) `;
    call.exchange = { ...exchange, reply: delay + messageText(`HTTP ${reply.status}`, json) };
    call.isAnswered = isOpen();
    response.statusCode = reply.status;
    response.setHeader("content-type", "application/json").end(json);
  }

  #exchange(from: string, to: string, request: string, reply: string): Exchange {
    return { atMs: this.place.journal.now, from, to, request, reply };
  }

  #request(path: string, body?: unknown): Promise<JsonReply | string> {
    const { signal, waitTimeoutMs } = this.place;
    // A leader may block all requests while a write is uncommitted, so do not wait as long as for an election.
    return replyOrReason(this.url + path, { body, signal, timeoutMs: Math.ceil(waitTimeoutMs / 4) });
  }

  /** Waits for a result. A time limit never fails a program: it skips the check, for the reason `why`. */
  async until<Result>(why: string, read: () => Result | Promise<Result>): Promise<NonNullable<Result>> {
    const { journal, waitTimeoutMs } = this.place;
    const endMs = performance.now() + 2 * waitTimeoutMs;
    const silentMs = (): number =>
      journal.now - (this.calls.at(-1)?.exchange.atMs ?? Number.POSITIVE_INFINITY);
    let hasProbed = false;
    for (; performance.now() < endMs; await sleep(POLL_MS)) {
      this.place.signal.throwIfAborted();
      if (this.#exit !== null) throw new Skip(await this.#exit);
      const result = await read();
      if (result) return result;
      if (hasProbed || silentMs() < waitTimeoutMs / 2) continue;
      // A node that neither sends nor responds is not merely waiting for its election timeout.
      hasProbed = true;
      if (isHang(await this.#request("/status")) && silentMs() > waitTimeoutMs / 2) break;
    }
    throw await this.#skip(
      why,
      silentMs() > waitTimeoutMs ? `It has stopped sending RPCs. ${TIMER_HINT}` : undefined,
    );
  }

  /** Adds the likely cause to the reason for a skip: an exit, a printed error, a deadlock, or else `guess`. */
  async #skip(why: string, guess?: string): Promise<Skip> {
    const status = await this.#request("/status");
    if (typeof status === "string") await Promise.race([this.#run?.ended, sleep(EXIT_MS)]);
    if (this.#exit !== null) return new Skip(await this.#exit);
    return this.#skipWithCause(why, isHang(status) ? DEADLOCK_HINT : guess);
  }

  #skipWithCause(why: string, guess?: string): Skip {
    const error = errorsIn(this.#output).at(-1);
    const cause = error ? `It printed: ${error.text}` : guess;
    return new Skip(cause === undefined ? why : `${why}. ${cause}`);
  }

  /** The highest term in which the current node has sent a request, apart from pre-votes. */
  get highestOwnTerm(): number {
    return this.calls.reduce(
      (highest, { rpc }) => Math.max(highest, rpc.type === "pre-vote" ? 0 : (rpc.term ?? 0)),
      0,
    );
  }

  /** Skips a check that rests on a granted vote, unless the lab can tell that from a refusal. */
  needRefusals(): void {
    need(
      this.samples.refusesSecondVote,
      "A seems to vote for two candidates in one term (see scenario 8), or the lab misreads its messages",
    );
  }

  /** Waits for the first call of this type in a term above `term`. */
  callAbove(type: RpcRequest["type"], term = 0): Promise<NodeCall> {
    return this.until(type === "append" ? "A did not become leader" : "A did not send a RequestVote", () =>
      this.calls.find(({ rpc }) => rpc.type === type && rpc.term! > term),
    );
  }

  /** Waits until the node has sent a peer `count` more calls, so that it has probably handled all earlier replies. */
  async moreCalls(peer: PlayedPeer, count: number): Promise<void> {
    const from = this.calls.length;
    const hasCalls = (): boolean => this.calls.slice(from).filter(({ to }) => to === peer).length >= count;
    await this.until(`A stopped sending RPCs to ${peer.id}`, hasCalls);
  }

  /** Lets `voter` elect the node in a term above `term`. Returns the node's first AppendEntries. */
  elect(voter: PlayedPeer, term = 0): Promise<NodeCall> {
    voter.gets = VOTES;
    return this.callAbove("append", term);
  }

  /** B and C hold an election of their own, in which they vote for `winner`. Returns its term. */
  laterTerm(winner: PlayedPeer, step = TERM_STEP): number {
    this.#highestTerm += step;
    for (const peer of [this.B, this.C])
      Object.assign(peer, { term: this.#highestTerm, votedFor: winner.id });
    return this.#highestTerm;
  }

  /** Sends the node a copy of its own request, with other values. */
  async send(from: PlayedPeer, sample: SampleRequest, values: RequestValues): Promise<SampleReply> {
    const body = requestFrom(from, sample, values);
    const { path, rpc } = sample;
    const json = JSON.stringify(body);
    const exchange = this.#exchange(from.id, "A", messageText(rpc.route, json), "");
    const reply = await this.#request(path, body);
    this.place.signal.throwIfAborted();
    if (typeof reply === "string") {
      const why = `${rpc.route} failed: ${reply}`;
      throw isHang(reply) ? this.#skipWithCause(why, DEADLOCK_HINT) : await this.#skip(why);
    }
    if (reply.status >= 500) throw await this.#skip(`${rpc.route} failed with HTTP ${reply.status}`);
    const [line, raw] = [`HTTP ${reply.status}`, reply.text ?? ""];
    this.shown.push({ exchange: { ...exchange, reply: messageText(line, raw) } });
    const read = readReply({ line, body: raw }, rpc.type);
    const flag = rpc.type === "append" ? "success" : "voteGranted";
    need(read.isYes !== null, `the lab cannot tell which field of the reply to ${rpc.route} means ${flag}`);
    const request = { path, body, rpc: readRpc({ line: rpc.route, body: json }), from, to: this.#ids[0] };
    return { ...read, request, status: reply.status, body: reply.body };
  }

  /** Sends a RequestVote. By default, the candidate has the log that the node had in its last election. */
  ask(candidate: PlayedPeer, term: number, values: RequestValues = {}): Promise<SampleReply> {
    const sample =
      this.calls.findLast(({ rpc }) => rpc.type === "vote") ?? this.samples.requests.get("vote")!;
    return this.send(candidate, sample, { ...values, term });
  }

  /** Gets the node's vote in a new term. A node may ignore candidates until its own election timeout has passed. */
  async getVote(candidate: PlayedPeer): Promise<SampleReply> {
    const first = await this.ask(candidate, this.laterTerm(candidate));
    if (first.isYes) return first;
    await this.moreCalls(this.B, 1);
    const second = await this.ask(candidate, this.laterTerm(candidate));
    need(second.isYes, "A did not vote for a candidate with the same log");
    return second;
  }

  /** Sends an AppendEntries, by default one that adds nothing. The check is void unless the node accepts it in that term. */
  async append(
    leader: PlayedPeer,
    term: number,
    values: RequestValues = {},
    sample = this.samples.requests.get("append")!,
  ): Promise<SampleReply> {
    // Entries of earlier terms are left from an earlier run, and may be committed. So the leader must have them.
    const entries = rawEntries(sample).filter(
      (_, at) => (sample.rpc.entries[at]?.term ?? term) < sample.rpc.term!,
    );
    const reply = await this.send(leader, sample, { entries, ...values, term });
    // A node may read its term for the reply before it adopts the leader's.
    retryUnless(reply.isYes && (reply.term ?? term) <= term, "A did not accept an AppendEntries");
    return reply;
  }

  /** Returns the node's term after `reply`, or null if neither /status nor the reply shows it. */
  async termAfter(reply: SampleReply): Promise<number | null> {
    return (await this.status())?.term ?? reply.term;
  }

  async status(): Promise<(Status & Pick<NodeCall, "exchange">) | null> {
    const reply = await this.#request("/status");
    const status = typeof reply === "string" ? null : readLabStatus(reply.body);
    if (typeof reply === "string" || status === null) return null;
    const shown = messageText(`HTTP ${reply.status}`, reply.text ?? "");
    return { ...status, exchange: this.#exchange("lab", "A", "GET /status", shown) };
  }
}
