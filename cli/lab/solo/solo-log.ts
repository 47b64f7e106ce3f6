import type { CommandSender } from "../cluster/command-sender.ts";
import { isCommand, readEntry } from "../evidence/entry.ts";
import { messageText } from "../evidence/exchange.ts";
import { indexOf } from "../evidence/status.ts";
import { need } from "./check.ts";
import type { RequestValues, SampleReply } from "./messages.ts";
import { entryIn, otherChanges, rawEntries } from "./messages.ts";
import type { NodeCall, PlayedPeer } from "./played-peer.ts";
import { ALL } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";

export type WriteKey = "x" | "y";

export const COMMANDS: Record<WriteKey, string> = { x: "SET x=1", y: "SET y=2" };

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
    const [vote, append] = [samples.requests.get("vote")!, samples.requests.get("append")!];
    need(
      vote.rpc.lastLogIndex !== null && vote.rpc.lastLogTerm !== null,
      "RequestVote has no lastLogIndex and lastLogTerm",
    );
    need(vote.rpc.lastLogTerm <= 0, STALE_LOG);
    // Any entry will do. A program that begins its term with a no-op may send no write before that is confirmed.
    const first = await node.elect(node.B, node.B.term);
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

    await node.fresh();
    const term = node.laterTerm(node.B);
    const empty = await node.append(node.B, term);
    node.B.log.push(
      entryIn(term, rawEntries(this.#carrier)[0], -samples.position(this.#carrier, "prevLogIndex")),
    );
    const growth = otherChanges(empty.body, (await this.append(node.B, term, 0, 1)).body, true);
    need(
      [...growth.values()].every((by) => by === 1),
      "the lab does not understand a field of the reply to AppendEntries",
    );
    samples.add("yes", empty);
    samples.growing = [...growth.keys()];
    const candidacy = await node.callAbove("vote", term);
    const isCounted = samples.position(candidacy, "lastLogIndex") === 1 && candidacy.rpc.lastLogTerm === term;
    need(
      isCounted && otherChanges(vote.body, candidacy.body).size === 0,
      "the lab does not understand the fields of RequestVote",
    );
    if (growth.size > 0) {
      const heartbeat = await this.append(node.B, node.laterTerm(node.B), 1, 1);
      const kept = otherChanges(empty.body, heartbeat.body, true);
      samples.counting = samples.growing.filter((name) => !kept.has(name));
    }

    await node.fresh();
    const last = await this.#learnAsLeader();
    need(
      otherChanges(append.body, last.body).size === 0,
      "the lab does not understand a field of AppendEntries",
    );
    if (!this.sendsWholeLog && !followsNoOp) await this.#learnGap();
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

  #learnEntry(key: WriteKey, call: NodeCall): void {
    const at = positionOf(key, rawEntries(call));
    const position = this.node.samples.position(call, "prevLogIndex") + at;
    this.#entries.set(key, { entry: rawEntries(call)[at - 1], position });
  }

  /** The node commits two writes with B, while C lags. Returns its last call to B. */
  async #learnAsLeader(): Promise<NodeCall> {
    const { node } = this;
    const { B, C, samples } = node;
    const before = (await node.status())?.commitIndex ?? null;
    await node.elect(B);
    need((await node.callAbove("vote")).rpc.lastLogTerm! <= 0, STALE_LOG);
    await this.replicate("x", B);
    const y = await this.replicate("y", B);
    for (const key of ["x", "y"] as const) this.#learnEntry(key, await this.carrying(key));
    const last = await node.until("leaderCommit does not match the number of committed entries", () =>
      node.calls.find((call) => call.to === B && samples.position(call, "leaderCommit") === y),
    );
    await node.moreCalls(B, 2);
    const newest = node.calls.findLast(({ to }) => to === B)!;
    this.sendsWholeLog = positionOf("x", rawEntries(newest)) > 0;
    need(
      this.sendsWholeLog || samples.position(newest, "prevLogIndex") === y,
      "prevLogIndex does not match the number of entries",
    );
    if (before !== null && (await node.status())?.commitIndex === before + y) this.statusBase = before;
    if (node.calls.findLast(({ to }) => to === C)?.rpc.type === "append") await node.moreCalls(C, 1);
    this.sendsShortCalls = node.calls.some(
      (call) =>
        call.rpc.type === "append" &&
        samples.position(call, "leaderCommit") >
          samples.position(call, "prevLogIndex") + call.rpc.entries.length,
    );
    return last;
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
      return this.node.calls.find((call) => positionOf(key, rawEntries(call)) > 0);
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
    const proof = node.calls.findLast(({ rpc }) => rpc.type === "append")!;
    return { count: node.samples.position(proof, "leaderCommit"), proof };
  }
}
