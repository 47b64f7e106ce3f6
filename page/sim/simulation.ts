import { hashText } from "../../shared/raft/encoding.ts";
import { AUTOMATIC_LEVEL } from "../../shared/raft/level.ts";
import { quorumValue } from "../../shared/raft/quorum.ts";
import { draw, seedRandom } from "../../shared/raft/random.ts";
import type { Configuration, Message } from "../../shared/raft/types.ts";
import type { FaultName } from "../shown.ts";
import { Chronicle } from "./chronicle.ts";
import { SimNetwork } from "./network.ts";
import { SimNode } from "./sim-node.ts";

/** What the user does, at a time of the simulation. */
export type UserChoice = { readonly atMs: number } & UserAction;

export type UserAction =
  | { readonly type: FaultName; readonly node: string }
  /** `node`: empty for whichever leads. */
  | { readonly type: "send"; readonly node: string; readonly command: string }
  | { readonly type: "delay" | "drop" | "repeat"; readonly packet: number };

/** Yields what it waits for: a number of milliseconds, or a condition. */
export type Script = Generator<number | (() => boolean), void>;

export interface SimSetup {
  readonly seed: number;
  readonly nodes: number;
  /** Starts the nodes itself. Left out: they start with empty disks. */
  readonly script?: ((simulation: Simulation) => Script) | undefined;
}

/** A moment of a scenario at which the player stops and explains. */
export interface Chapter {
  readonly atMs: number;
  readonly title: string;
  readonly text: string;
}

const NODE_IDS = "ABCDEFG";

/**
 * A cluster in virtual time. Its state is a function of the setup, the choices and the time alone, so it goes back by
 * beginning again.
 */
export class Simulation {
  now = 0;
  readonly nodes: SimNode[] = [];
  readonly network = new SimNetwork(() => this.#random());
  readonly chronicle = new Chronicle(
    () => this.now,
    (id) => this.node(id),
  );
  readonly chapters: Chapter[] = [];
  /** Every time at which something has happened. */
  readonly eventTimes: number[] = [0];
  readonly founders: Configuration;
  /** A choice has ended the script before its end. */
  isScriptCut = false;
  /** For scripts: no election timeout runs out by itself. */
  holdsTimeouts = false;
  /** For scripts: the messages that the network loses. */
  loses: ((message: Message) => boolean) | null = null;
  /**
   * The mistake of the paper's Figure 8: a leader commits whatever a majority has, also an entry of an earlier term. The core
   * cannot do that, so this host does it behind the core's back.
   */
  commitsByCount = false;
  readonly #choices: readonly UserChoice[];
  #chosen = 0;
  #randomState: number;
  #script: Script | null = null;
  #scriptWaitsFor: number | (() => boolean) = 0;
  /** Commands that wait for a leader. */
  #waiting: string[] = [];
  #isAnsweringEntries = false;

  /** `choices`: in the order of their times. */
  constructor({ seed, nodes, script }: SimSetup, choices: readonly UserChoice[] = []) {
    // Small seeds would make xorshift begin with small numbers.
    this.#randomState = seedRandom(hashText(String(seed)) % 2 ** 32);
    this.#choices = choices;
    const ids = [...NODE_IDS.slice(0, nodes)];
    this.founders = {
      clusterId: "sim",
      level: AUTOMATIC_LEVEL,
      slots: ids.map((id) => ({ id, storeId: id, address: id })),
    };
    for (const id of ids) this.addNode(id);
    if (script === undefined) this.startAll();
    else this.#script = script(this);
    this.#tick();
  }

  #random(): number {
    const { value, state } = draw(this.#randomState);
    this.#randomState = state;
    return value;
  }

  /** It is down, and its disk is empty. */
  addNode(id: string): SimNode {
    const node = new SimNode(id, {
      send: (message) => this.#send(message),
      traced: (at, trace, dropped) => this.chronicle.traced(at, trace, dropped),
    });
    this.nodes.push(node);
    return node;
  }

  node(id: string): SimNode {
    return this.nodes.find((node) => node.id === id)!;
  }

  startAll(): void {
    for (const node of this.nodes) this.#start(node);
  }

  #start(node: SimNode): void {
    const isFounder = this.founders.slots.some(({ id }) => id === node.id);
    node.start(this.now, Math.floor(this.#random() * 2 ** 32), isFounder ? this.founders : null);
  }

  /** The leader of the newest term. */
  get leader(): SimNode | undefined {
    const leaders = this.nodes.filter(({ raft }) => raft?.role === "Leader");
    return leaders.sort((a, b) => b.hardState.term - a.hardState.term)[0];
  }

  get isScripted(): boolean {
    return this.#script !== null;
  }

  /** For scripts. Returns what they are to yield. */
  chapter(title: string, text: string): number {
    this.chapters.push({ atMs: this.now, title, text });
    return 20;
  }

  /** When something happens next. Infinity: never. */
  get nextMs(): number {
    const timers = this.nodes.filter((node) => this.#hasTimer(node)).map(({ deadline }) => deadline);
    const next = Math.min(
      ...timers,
      ...this.network.packets.map(({ arrivesMs }) => arrivesMs),
      this.#choices[this.#chosen]?.atMs ?? Number.POSITIVE_INFINITY,
      this.#script !== null && typeof this.#scriptWaitsFor === "number"
        ? this.#scriptWaitsFor
        : Number.POSITIVE_INFINITY,
    );
    return Math.max(next, this.eventTimes.at(-1)! + 1);
  }

  /** Runs up to and including `ms`. `stopsAtChapter`: or to the next chapter, if that comes first. */
  runTo(ms: number, stopsAtChapter = false): void {
    const chapters = this.chapters.length;
    while (this.nextMs <= ms) {
      this.now = this.nextMs;
      this.eventTimes.push(this.now);
      this.#tick();
      if (stopsAtChapter && this.chapters.length > chapters) return;
    }
    this.now = Math.max(this.now, ms);
  }

  #hasTimer({ raft }: SimNode): boolean {
    return raft !== null && (!this.holdsTimeouts || raft.role === "Leader");
  }

  #tick(): void {
    for (const message of this.network.takeArrivals(this.now)) {
      this.#isAnsweringEntries = message.type === "AppendEntries" && message.entries.length > 0;
      this.node(message.to).step({ type: "message", message }, this.now);
    }
    this.#isAnsweringEntries = false;
    for (const node of this.nodes)
      if (this.#hasTimer(node) && node.deadline <= this.now) node.step({ type: "deadline" }, this.now);
    this.#waiting = this.#waiting.filter((command) => !this.#propose(this.leader, command));
    if (this.commitsByCount) this.#commitByCount();
    this.#runScript();
    for (
      let choice = this.#choices[this.#chosen];
      choice && choice.atMs <= this.now;
      choice = this.#choices[++this.#chosen]
    ) {
      this.#cutScript();
      this.act(choice);
    }
  }

  #runScript(): void {
    const isOver = (wait: number | (() => boolean)) => (typeof wait === "number" ? wait <= this.now : wait());
    while (this.#script !== null && isOver(this.#scriptWaitsFor)) {
      const { done, value } = this.#script.next();
      if (done) this.#endScript();
      else this.#scriptWaitsFor = typeof value === "number" ? this.now + value : value;
    }
  }

  /** What a script waits for may never come once the user has interfered. */
  #cutScript(): void {
    if (this.#script === null) return;
    this.isScriptCut = true;
    this.#endScript();
  }

  #endScript(): void {
    this.#script = null;
    this.loses = null;
    this.holdsTimeouts = false;
  }

  /** An action that has no meaning at this moment does nothing. */
  act(action: UserAction): void {
    if ("packet" in action) {
      const packet = this.network.packets.find(({ number }) => number === action.packet);
      if (packet === undefined) return;
      this.chronicle.tampered(action.type, packet);
      this.network[action.type](packet, this.now);
      return;
    }
    const node = this.nodes.find(({ id }) => id === action.node);
    if (action.type === "send") this.#sendCommand(node, action.command);
    else if (node !== undefined) this.#fault(node, action.type);
  }

  #fault(node: SimNode, fault: FaultName): void {
    const isAlready = {
      stop: node.raft === null,
      start: node.raft !== null,
      cut: node.isCutOff,
      reconnect: !node.isCutOff,
    };
    if (isAlready[fault]) return;
    this.chronicle.faulted(node, fault);
    if (fault === "stop") node.crash();
    else if (fault === "start") this.#start(node);
    else node.isCutOff = fault === "cut";
    if (fault === "cut") this.network.lose(({ from, to }) => from === node.id || to === node.id);
  }

  #sendCommand(node: SimNode | undefined, command: string): void {
    if (this.#propose(node ?? this.leader, command)) return;
    if (node === undefined) this.#waiting.push(command);
    this.chronicle.refused(node, command);
  }

  #propose(node: SimNode | undefined, command: string): boolean {
    const proposals = [{ size: command.length, data: command }];
    return node?.step({ type: "propose", proposals }, this.now)?.accepted === true;
  }

  #send(message: Message): void {
    const isCut = this.node(message.from).isCutOff || this.node(message.to).isCutOff;
    const isLost = isCut || this.loses?.(message) === true;
    this.network.send(message, this.now, { isLost, isReceipt: this.#isAnsweringEntries });
  }

  #commitByCount(): void {
    for (const node of this.nodes) {
      const index = countedIndex(node);
      if (index <= node.commitIndex) continue;
      node.commitIndex = index;
      this.chronicle.committed(node, index);
    }
  }

  /** Of all that decides what happens next. */
  get digest(): string {
    const nodes = this.nodes.map(({ raft, entries, hardState, commitIndex, isCutOff }) => [
      raft?.encode(),
      entries,
      hardState,
      commitIndex,
      isCutOff,
    ]);
    return hashText(JSON.stringify([this.now, this.#randomState, nodes, this.network.packets])).toString(36);
  }
}

/** The last index that a leader knows a majority to have. 0 at other nodes. */
export function countedIndex({ id, raft }: SimNode): number {
  if (raft?.role !== "Leader") return 0;
  const { configuration, peers, lastIndex } = raft.view();
  const matchOf = (voter: string) =>
    voter === id ? lastIndex : (peers.find((peer) => peer.id === voter)?.matchIndex ?? 0);
  return quorumValue(configuration!, matchOf, 0);
}
