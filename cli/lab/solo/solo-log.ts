import type { CommandSender } from "../cluster/command-sender.ts";
import { isCommand, readEntry } from "../evidence/entry.ts";
import { messageText } from "../evidence/exchange.ts";
import { indexOf } from "../evidence/status.ts";
import { need } from "./check.ts";
import type { LogMeter } from "./log-length.ts";
import { findMeter } from "./log-length.ts";
import type { RequestValues, SampleReply } from "./messages.ts";
import { entryIn, needKnownFields, otherChanges, rawEntries } from "./messages.ts";
import type { NodeCall, PlayedPeer } from "./played-peer.ts";
import { ALL } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";

export type WriteKey = "x" | "y";

export const COMMANDS: Record<WriteKey, string> = { x: "SET x=1", y: "SET y=2" };

/** For how many heartbeats the lab waits until a leader shows that it has committed a write. */
const COMMIT_ROUNDS = 20;
const STALE_LOG = "the node starts with entries from an earlier run. Start the command with cd {dir}";

/** The position of a write among entries, from 1. 0 if it is absent. */
export function positionOf(key: WriteKey, entries: readonly unknown[]): number {
  return entries.findIndex((entry) => isCommand(readEntry(entry), COMMANDS[key])) + 1;
}

/** Sends a solo node writes and entries, and reads its log. Positions count entries from 1, whatever the program does. */
export class SoloLog {
  readonly node: SoloNode;
  /** Whether each AppendEntries of the program has the log from its start. A follower may rely on that. */
  sendsWholeLog = false;
  /** Whether the program's leaderCommit can be beyond the entries of the same call. */
  sendsShortCalls = false;
  /** The commitIndex in /status while nothing is committed. null if /status does not count entries. */
  statusBase: number | null = null;
  /** Whether a heartbeat raises the commitIndex in a follower's /status. */
  followsCommit = false;
  /** Whether AppendEntries says where its entries belong. */
  sendsPosition = false;
  /** Whether leaderCommit counts the committed entries. */
  sendsCommit = false;
  /** Why the lab cannot describe a candidate's log in RequestVote, or null if it can. */
  voteObstacle: string | null = null;
  /** Returns the length of the node's log. It may wait for the node's next election after `term`. */
  length!: LogMeter;
  readonly #sender: CommandSender;
  #sending: Promise<void> | undefined;
  /** A call with entries. A heartbeat may lack the field for them. */
  #carrier: NodeCall | undefined;
  /** The entry with which the program's leaders begin their term. */
  #noOp: unknown;
  readonly #entries = new Map<WriteKey, { readonly entry: unknown; readonly position: number }>();

  constructor(node: SoloNode, sender: CommandSender) {
    this.node = node;
    this.#sender = sender;
  }

  /** Learns how the program writes entries and indexes, on several fresh nodes. Call it after `learnReplies`. */
  async learn(): Promise<void> {
    const { node } = this;
    const { samples } = node;
    // Any entry will do. A program that begins its term with a no-op may send no write before that is confirmed.
    const first = await this.#electEmpty(node.B.term);
    const followsNoOp = samples.position(first, "prevLogIndex") > 0;
    if (followsNoOp) {
      await this.#learnGap();
      await node.fresh();
      await node.elect(node.B);
      node.B.gets = ALL;
    }
    const hasNoOp = followsNoOp || first.rpc.entries.length > 0;
    this.#carrier = hasNoOp
      ? await node.until("A did not send its no-op", () =>
          node.calls.find(({ rpc }) => rpc.entries.length > 0),
        )
      : await this.write("x");
    if (hasNoOp) this.#noOp = rawEntries(this.#carrier)[0];
    // Bare heartbeats, often on a route of their own, do not show how the program writes position 0.
    const { route, prevLogIndex } = this.#carrier.rpc;
    if (
      !followsNoOp &&
      (route !== first.rpc.route || (prevLogIndex !== null && first.rpc.prevLogIndex === null))
    )
      samples.requests.set("append", this.#carrier);

    await this.#learnSuccess(this.#carrier);
    await this.#learnAsLeader();
    if (this.sendsPosition && !this.sendsWholeLog && !followsNoOp) await this.#learnGap();
    await this.#learnAsFollower();
  }

  /** Lets B elect the node, which must have started with an empty log. Returns its first AppendEntries. */
  async #electEmpty(term = 0): Promise<NodeCall> {
    const { node } = this;
    const first = await node.elect(node.B, term);
    const logged = (await node.status())?.log?.map((entry) => entry.term) ?? [];
    const sent = [first.rpc.prevLogTerm, ...first.rpc.entries.map((entry) => entry.term)];
    const terms = [(await node.callAbove("vote")).rpc.lastLogTerm, ...logged, ...sent];
    need(!terms.some((one) => one! > 0 && one! < first.rpc.term!), STALE_LOG);
    return first;
  }

  /** Learns which fields of a success, such as matchIndex, depend on the log. */
  async #learnSuccess(carrier: NodeCall): Promise<void> {
    const { node } = this;
    const { samples } = node;
    await node.fresh();
    const { B } = node;
    const term = node.laterTerm(B);
    const empty = await node.append(B, term);
    B.log.push(entryIn(term, rawEntries(carrier)[0], -samples.position(carrier, "prevLogIndex")));
    const changes = ({ body }: SampleReply): Map<string, number> => otherChanges(empty.body, body, true);
    const growth = changes(await this.append(B, term, 0, 1));
    need(
      growth.values().every((by) => by === 1),
      "the lab does not understand a field of the reply to AppendEntries",
    );
    samples.add("yes", empty);
    samples.growing = [...growth.keys()];
    if (growth.size === 0) return;
    const kept = changes(await this.append(B, term, 1, 1));
    samples.counting = samples.growing.filter((name) => !kept.has(name));
    if (changes(await this.append(B, term, 0, 0)).size === 0) return;
    // A follower may safely report entries of the leader's own term. So see what it reports as a deposed leader.
    await node.fresh();
    await node.elect(node.B);
    if (this.#noOp === undefined) await this.write("x");
    samples.measuring = [...changes(await this.append(node.B, node.laterTerm(node.B), 0, 0)).keys()];
  }

  /** B replicates two writes to the node. Learns how to see them in its log, and whether a heartbeat commits them. */
  async #learnAsFollower(): Promise<void> {
    const { node } = this;
    await node.fresh();
    const { B, samples } = node;
    const term = await this.lead(B);
    const before = await node.status();
    await this.send(B, term, "x");
    await this.send(B, term, "y");
    // Read it before the commit, because /status may show only committed entries.
    const after = await node.status();
    const { length } = B.log;
    await this.append(B, term, length, length, length);
    this.followsCommit = this.statusBase !== null && (await this.committed()).count === length;
    const vote = samples.requests.get("vote")!;
    const missing = (["lastLogIndex", "lastLogTerm"] as const).filter((name) => vote.rpc[name] === null);
    if (missing.length > 0) this.voteObstacle = `RequestVote has no ${missing.join(" and ")}`;
    else {
      const candidacy = await node.callAbove("vote", term);
      const isCounted =
        samples.position(candidacy, "lastLogIndex") === length && candidacy.rpc.lastLogTerm === term;
      if (!isCounted || otherChanges(vote.body, candidacy.body).size > 0)
        this.voteObstacle =
          "lastLogIndex and lastLogTerm in RequestVote do not match A's log, or are not all that describes it";
    }
    const { sendsWholeLog, voteObstacle } = this;
    const hasNoOp = this.#noOp !== undefined;
    this.length = await findMeter(node, {
      term,
      length,
      before,
      after,
      sendsWholeLog,
      hasNoOp,
      votesShowLog: voteObstacle === null,
    });
  }

  /** Learns how a node refuses a call that begins beyond its log. */
  async #learnGap(): Promise<void> {
    const { node } = this;
    await node.fresh();
    const gap = { term: node.laterTerm(node.B), entries: [], ...this.#after(1, node.B.term) };
    const refusal = await node.send(node.B, node.samples.requests.get("append")!, gap);
    if (!refusal.isYes) node.samples.add("no", refusal);
  }

  /** A peer with an empty log becomes leader, and sends the program's no-op, if it has one. Returns its term. */
  async lead(leader: PlayedPeer): Promise<number> {
    const term = this.node.laterTerm(leader);
    if (this.#noOp === undefined) return term;
    leader.log.push(entryIn(term, this.#noOp, 0));
    await this.append(leader, term, 0, 1);
    return term;
  }

  /** The node commits two writes with B, while C lags. */
  async #learnAsLeader(): Promise<void> {
    const { node } = this;
    await node.fresh();
    const { B, C, samples } = node;
    const before = (await node.status())?.commitIndex ?? null;
    await this.#electEmpty();
    for (const key of ["x", "y"] as const) {
      const position = await this.replicate(key, B);
      this.#entries.set(key, { entry: B.log[position - 1], position });
      await node.moreCalls(B, 2);
    }
    needKnownFields(await this.carrying("x"), await this.carrying("y"));
    const y = B.log.length;
    const isInStatus = async (): Promise<boolean> =>
      before !== null && (await node.status())?.commitIndex === before + y;
    const isInCall = (): boolean => node.calls.some((call) => samples.position(call, "leaderCommit") === y);
    for (let round = 0; round < COMMIT_ROUNDS && !isInCall(); round++) await node.moreCalls(B, 1);
    this.sendsCommit = isInCall();
    if (await isInStatus()) this.statusBase = before;
    const sample = samples.requests.get("append")!;
    const newest = node.calls.findLast(
      ({ to, rpc }) => to === B && (rpc.prevLogIndex !== null || rpc.entries.length > 0),
    )!;
    needKnownFields(newest.rpc.entries.length > 0 ? this.#carrier! : sample, newest);
    this.sendsWholeLog = positionOf("x", rawEntries(newest)) > 0;
    this.sendsPosition = newest.rpc.prevLogIndex !== null;
    need(
      this.sendsWholeLog || B.before(newest) + newest.rpc.entries.length === y,
      "prevLogIndex does not match the number of entries",
    );
    if (node.calls.findLast(({ to }) => to === C)?.rpc.type === "append") await node.moreCalls(C, 1);
    this.sendsShortCalls = node.calls.some(
      (call) =>
        call.rpc.prevLogIndex !== null &&
        samples.position(call, "leaderCommit") >
          samples.position(call, "prevLogIndex") + call.rpc.entries.length,
    );
  }

  /** Returns the program's entry for a write, in another term and position. */
  entry(key: WriteKey, term: number, position: number): unknown {
    const sample = this.#entries.get(key)!;
    return entryIn(term, sample.entry, position - sample.position);
  }

  #after(position: number, term: number | undefined): RequestValues {
    const { prevLogIndex, prevLogTerm } = this.node.samples.requests.get("append")!.rpc;
    return { prevLogIndex: (prevLogIndex ?? 0) + position, prevLogTerm: term ?? prevLogTerm };
  }

  /** Sends the leader's entries after position `from`, up to `to`. */
  append(leader: PlayedPeer, term: number, from: number, to: number, commit = 0): Promise<SampleReply> {
    const prev = this.sendsWholeLog ? 0 : from;
    return this.node.append(
      leader,
      term,
      {
        ...this.#after(prev, leader.termAt(prev)),
        entries: leader.log.slice(prev, to),
        leaderCommit: (this.node.samples.requests.get("append")!.rpc.leaderCommit ?? 0) + commit,
      },
      to > prev ? this.#carrier : undefined,
    );
  }

  /** The leader appends a write, and sends it. Returns the number of entries before it. */
  async send(leader: PlayedPeer, term: number, key: WriteKey): Promise<number> {
    const at = leader.log.length;
    leader.log.push(this.entry(key, term, at + 1));
    await this.append(leader, term, at, at + 1);
    return at;
  }

  /** Sends a RequestVote for the candidate's own log. */
  ask(candidate: PlayedPeer, term: number): Promise<SampleReply> {
    const { length } = candidate.log;
    const lastLogIndex = this.node.samples.requests.get("vote")!.rpc.lastLogIndex! + length;
    return this.node.ask(candidate, term, { lastLogIndex, lastLogTerm: candidate.termAt(length) });
  }

  /** Sends a write, without waiting for its response. */
  submit(key: WriteKey): void {
    const { url, place, shown } = this.node;
    const step = { atMs: place.journal.now, from: "lab", to: "A" };
    const write = { exchange: { ...step, request: COMMANDS[key], reply: "(no response yet)" } };
    shown.push(write);
    this.#sending = this.#sender
      .send(url, COMMANDS[key], place.waitTimeoutMs)
      .then(({ path, body, text }) => {
        write.exchange = { ...step, request: messageText(`POST ${path}`, body), reply: text };
      });
  }

  carrying(key: WriteKey): Promise<NodeCall> {
    return this.node.until(`A did not send an AppendEntries with ${COMMANDS[key]}`, () => {
      need(this.#sender.obstacle === null, "the lab found no way to send a command");
      const call = this.node.calls.find(({ rpc }) =>
        rpc.entries.some((entry) => isCommand(entry, COMMANDS[key])),
      );
      need(call === undefined || rawEntries(call).length > 0, "AppendEntries has no list named entries");
      return call;
    });
  }

  /** Sends a write, and returns the first call that carries it. */
  async write(key: WriteKey): Promise<NodeCall> {
    this.submit(key);
    const call = await this.carrying(key);
    // The sender learns the route from a response, and can search for it with only one write at a time.
    if (this.#sender.route === null) await this.#sending;
    return call;
  }

  /** Whether the node's /status or one of its calls shows the write in its log. */
  async has(key: WriteKey): Promise<boolean> {
    if (this.node.calls.some((call) => positionOf(key, rawEntries(call)) > 0)) return true;
    const status = await this.node.status();
    return status !== null && indexOf(status, COMMANDS[key]) !== null;
  }

  /** Sends a write, and lets the peer confirm it. Returns its position. */
  async replicate(key: WriteKey, peer: PlayedPeer): Promise<number> {
    peer.gets = ALL;
    await this.write(key);
    return await this.node.until(`${peer.id} did not receive ${COMMANDS[key]}`, () =>
      positionOf(key, peer.log),
    );
  }

  /** Returns how many entries the node has called committed, in /status or in a call, and the exchange that shows it. */
  async committed(): Promise<{ readonly count: number; readonly proof: Pick<NodeCall, "exchange"> }> {
    const { node, statusBase } = this;
    const status = statusBase === null ? null : await node.status();
    if (status?.commitIndex != null) return { count: status.commitIndex - statusBase!, proof: status };
    need(
      this.sendsCommit,
      "neither leaderCommit in AppendEntries nor commitIndex in /status counts the committed entries",
    );
    const appends = node.calls.filter(({ rpc }) => rpc.type === "append");
    const proof = appends.findLast(({ rpc }) => rpc.leaderCommit !== null) ?? appends.at(-1)!;
    return { count: node.samples.position(proof, "leaderCommit"), proof };
  }
}
