import { AUTOMATIC_CLUSTER_VERSION } from "../../shared/raft/cluster-version.ts";
import { hashText } from "../../shared/raft/encoding.ts";
import { quorumValue } from "../../shared/raft/quorum.ts";
import { draw, seedRandom } from "../../shared/raft/random.ts";
import type { Configuration, Message } from "../../shared/raft/types.ts";
import type { FaultName } from "../shown.ts";
import { Chronicle } from "./chronicle.ts";
import { SimClients } from "./clients.ts";
import { SimNetwork } from "./network.ts";
import { SimNode } from "./sim-node.ts";

/** A user's action, with the simulated time at which it happens. */
export type UserChoice = { readonly atMs: number } & UserAction;

export type UserAction =
  | { readonly type: FaultName | "timeout"; readonly node: string }
  /** Each group holds the ids of nodes that reach only each other. An empty list heals the network. */
  | { readonly type: "partition"; readonly groups: readonly string[] }
  /** Sends a command to `node`, or to the current leader if `node` is empty. */
  | { readonly type: "send"; readonly node: string; readonly command: string }
  | { readonly type: "delay" | "drop" | "repeat"; readonly packet: number }
  /** Only ends a lesson's script, as every other action does too. */
  | { readonly type: "take-over" };

/** A lesson's script. It waits by yielding a number of milliseconds or a condition. */
export type Script = Generator<number | (() => boolean), void>;

export interface SimSetup {
  readonly seed: number;
  readonly nodes: number;
  /** A script must start the nodes itself. Without a script, they start with empty disks. */
  readonly script?: ((simulation: Simulation) => Script) | undefined;
  /** While the script runs, pre-votes are instant and hidden, so that elections look as in the paper. */
  readonly hidesPreVotes?: boolean | undefined;
}

/** A moment of a scenario at which the player stops and explains. */
export interface Scene extends SceneOptions {
  readonly atMs: number;
  readonly title: string;
  readonly text: string;
  /**
   * The elements that the scene highlights: a node `A`, an entry `A#2`, an index `#2`, `client`, `messages`, `timers`,
   * `votes` or `indexes`.
   */
  readonly marks: readonly string[];
}

interface SceneOptions {
  /**
   * How long the script pauses after the scene. Changing this shifts all later moments of the scenario, and breaks links to
   * them.
   */
  readonly lastsMs?: number;
  /** Until the next scene, time runs faster than usual by this factor. */
  readonly pace?: number;
}

const NODE_IDS = "ABCDEFG";

/**
 * A cluster in virtual time. Its state depends only on the setup, the user's choices and the time, so rewinding replays from
 * the start.
 */
export class Simulation {
  now = 0;
  readonly nodes: SimNode[] = [];
  readonly network = new SimNetwork(() => this.#random());
  readonly chronicle = new Chronicle(
    () => this.now,
    (id) => this.node(id),
  );
  readonly clients = new SimClients();
  readonly scenes: Scene[] = [];
  /** Every time at which something has happened. */
  readonly eventTimes: number[] = [0];
  readonly initialMembers: Configuration;
  /** True if a user's action has aborted the lesson's script. */
  isScriptCut = false;
  /** A lesson's script sets this flag to keep election timeouts from expiring by themselves. */
  holdsTimeouts = false;
  /** A filter that a lesson's script can set. The network drops each message for which the filter returns true. */
  loses: ((message: Message) => boolean) | null = null;
  /**
   * Enables the bug of the Raft paper's Figure 8: a leader commits any entry that a majority has, even an entry of an
   * earlier term. The real Raft class never commits that way, so the simulation bypasses it.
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
  /**
   * The queue of pre-vote messages in lessons that hide pre-votes. These messages bypass the simulated network, so they
   * arrive without delay and are not drawn.
   */
  readonly #instant: Message[] = [];

  /** `choices` are the user's actions to replay, sorted by time. */
  constructor({ seed, nodes, script, hidesPreVotes = false }: SimSetup, choices: readonly UserChoice[] = []) {
    // Hash the seed first. With a small seed such as 7, the first outputs of the xorshift generator would also be small,
    // instead of evenly spread.
    this.#randomState = seedRandom(hashText(String(seed)) % 2 ** 32);
    this.#choices = choices;
    this.chronicle.hidesPreVotes = hidesPreVotes;
    const ids = [...NODE_IDS.slice(0, nodes)];
    this.initialMembers = {
      clusterId: "sim",
      level: AUTOMATIC_CLUSTER_VERSION,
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

  /** Adds a node that is down and has an empty disk. */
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

  /** For scripts: replaces all nodes by new ones with empty disks. */
  replaceNodes(): void {
    for (const { id } of this.nodes.splice(0)) this.addNode(id);
    this.network.packets = [];
    this.chronicle.clear();
    this.startAll();
  }

  #start(node: SimNode): void {
    this.chronicle.restored(node);
    const isInitialMember = this.initialMembers.slots.some(({ id }) => id === node.id);
    node.start(this.now, Math.floor(this.#random() * 2 ** 32), isInitialMember ? this.initialMembers : null);
  }

  /** The leader of the newest term. */
  get leader(): SimNode | undefined {
    const leaders = this.nodes.filter(({ raft }) => raft?.role === "Leader");
    return leaders.sort((a, b) => b.hardState.term - a.hardState.term)[0];
  }

  get isScripted(): boolean {
    return this.#script !== null;
  }

  /** For scripts: adds a scene, and returns the pause for the script to yield. */
  scene(title: string, text: string, marks: string, options: SceneOptions = {}): number {
    this.scenes.push({ ...options, atMs: this.now, title, text, marks: marks.split(" ") });
    return options.lastsMs ?? 20;
  }

  /** The time of the next event, or Infinity if no event is scheduled. */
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

  /** Runs up to and including `ms`. With `stopsAtScene`, stops earlier at the next scene. */
  runTo(ms: number, stopsAtScene = false): void {
    const scenes = this.scenes.length;
    while (this.nextMs <= ms) {
      this.now = this.nextMs;
      this.eventTimes.push(this.now);
      this.#tick();
      if (stopsAtScene && this.scenes.length > scenes) return;
    }
    this.now = Math.max(this.now, ms);
    // A client also times out while nothing else happens.
    this.clients.answer((id) => this.node(id), this.now);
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
    this.#deliverInstant();
    this.#waiting = this.#waiting.filter((command) => !this.#propose(this.leader, command));
    if (this.commitsByCount) this.#commitByCount();
    this.clients.answer((id) => this.node(id), this.now);
    this.#runScript();
    this.#deliverInstant();
    for (
      let choice = this.#choices[this.#chosen];
      choice && choice.atMs <= this.now;
      choice = this.#choices[++this.#chosen]
    ) {
      this.#cutScript();
      this.act(choice);
    }
  }

  #deliverInstant(): void {
    for (let message = this.#instant.shift(); message; message = this.#instant.shift())
      this.node(message.to).step({ type: "message", message }, this.now);
  }

  #runScript(): void {
    const isOver = (wait: number | (() => boolean)) => (typeof wait === "number" ? wait <= this.now : wait());
    while (this.#script !== null && isOver(this.#scriptWaitsFor)) {
      const { done, value } = this.#script.next();
      if (done) this.#endScript();
      else this.#scriptWaitsFor = typeof value === "number" ? this.now + value : value;
    }
  }

  /** Aborts the script, because its conditions may never be met once the user has interfered. */
  #cutScript(): void {
    if (this.#script === null) return;
    this.isScriptCut = true;
    this.clients.all = this.clients.all.filter(({ state }) => state !== "sending");
    this.#endScript();
  }

  #endScript(): void {
    this.#script = null;
    this.loses = null;
    this.chronicle.hidesPreVotes = false;
    this.holdsTimeouts = false;
  }

  /** Applies a user's action. Does nothing if the action makes no sense at this moment. */
  act(action: UserAction): void {
    if (action.type === "take-over") return;
    if ("packet" in action) {
      const packet = this.network.packets.find(({ number }) => number === action.packet);
      if (packet === undefined) return;
      this.chronicle.tampered(action.type, packet);
      this.network[action.type](packet, this.now);
      return;
    }
    if (action.type === "partition") {
      this.#partition(action.groups);
      return;
    }
    const node = this.nodes.find(({ id }) => id === action.node);
    if (action.type === "send") this.#sendCommand(node, action.command);
    else if (action.type === "timeout") this.#timeOut(node);
    else if (node !== undefined) this.#fault(node, action.type);
  }

  #timeOut(node: SimNode | undefined): void {
    if (node?.raft && node.raft.role !== "Leader") node.timeOut(this.now);
  }

  #partition(groups: readonly string[]): void {
    // Nodes that appear in none of the `groups` are put into group 0.
    for (const node of this.nodes)
      node.group = Math.max(
        0,
        groups.findIndex((ids) => ids.includes(node.id)),
      );
    this.chronicle.partitioned(this.groups);
    this.network.lose(({ from, to }) => !this.node(from).reaches(this.node(to)));
  }

  /** The ids of the nodes on each side of a partition. Without a partition there is one group. */
  get groups(): string[][] {
    const numbers = [...new Set(this.nodes.map(({ group }) => group))];
    return numbers.map((number) => this.nodes.filter(({ group }) => group === number).map(({ id }) => id));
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
    this.clients.refused(node, command, this.now);
  }

  #propose(node: SimNode | undefined, command: string): boolean {
    const proposals = [{ size: command.length, data: command }];
    if (node?.step({ type: "propose", proposals }, this.now)?.accepted !== true) return false;
    this.clients.taken(node, command, this.now);
    return true;
  }

  #send(message: Message): void {
    const isLost = !this.node(message.from).reaches(this.node(message.to)) || this.loses?.(message) === true;
    if (this.chronicle.hidesPreVotes && "preVote" in message && message.preVote) {
      if (!isLost) this.#instant.push(message);
      return;
    }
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

  /** A digest of all state that decides what happens next. */
  get digest(): string {
    const nodes = this.nodes.map(({ raft, entries, hardState, commitIndex, isCutOff, group }) => [
      raft?.encode(),
      entries,
      hardState,
      commitIndex,
      isCutOff,
      group,
    ]);
    return hashText(JSON.stringify([this.now, this.#randomState, nodes, this.network.packets])).toString(36);
  }
}

/**
 * Returns the highest index that is stored on a majority, according to the leader's match indexes. Returns 0 if the node is
 * not a leader.
 */
export function countedIndex({ id, raft }: SimNode): number {
  if (raft?.role !== "Leader") return 0;
  const { configuration, peers, lastIndex } = raft.view();
  const matchOf = (voter: string) =>
    voter === id ? lastIndex : (peers.find((peer) => peer.id === voter)?.matchIndex ?? 0);
  return quorumValue(configuration!, matchOf, 0);
}
