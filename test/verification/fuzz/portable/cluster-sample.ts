import { demand } from "./checks/finding.ts";
import { jsonOf } from "./checks/form.ts";
import type { Reply, SentRequest } from "./request.ts";
import type { Target } from "./target.ts";

/** The fields of GET /status that reveal whether a node's state has changed. */
export interface NodeSample {
  readonly id: string;
  readonly state: string;
  readonly term: number;
  readonly leader: string | null;
  readonly clusterId: string | null;
  readonly storeId: string;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly level: number;
  /** Clients' commands in its log. */
  readonly commands: number;
}

interface Status {
  readonly node: string;
  readonly state: string;
  readonly term: number;
  readonly leader: string | null;
  readonly logStart: number;
  readonly raft: Pick<
    NodeSample,
    "clusterId" | "storeId" | "lastIndex" | "commitIndex" | "appliedIndex" | "level"
  >;
}

/** Timeout for the fuzzer's own requests. It is generous, because none of them blocks. */
const LIMIT_MS = 10_000;

export class ClusterSample {
  readonly nodes: readonly NodeSample[];
  readonly #votes: readonly string[];

  private constructor(nodes: readonly NodeSample[], votes: readonly string[]) {
    this.nodes = nodes;
    this.#votes = votes;
  }

  static async take(target: Target): Promise<ClusterSample> {
    const nodes: NodeSample[] = [];
    for (const [position] of target.ids.entries()) nodes.push(await nodePicture(target, position));
    return new ClusterSample(nodes, target.inside?.votes() ?? []);
  }

  /** The leader, if all nodes follow it and have applied its whole log. Otherwise null. */
  get leader(): NodeSample | null {
    const leader = this.nodes.find(({ state }) => state === "Leader");
    if (leader === undefined) return null;
    const isCaughtUp = this.nodes.every(
      (node) =>
        node.term === leader.term &&
        node.leader === leader.id &&
        node.clusterId !== null &&
        node.appliedIndex === leader.lastIndex,
    );
    return isCaughtUp ? leader : null;
  }

  /** The end of the longest log. */
  get lastIndex(): number {
    return Math.max(...this.nodes.map(({ lastIndex }) => lastIndex));
  }

  get level(): number {
    return Math.max(...this.nodes.map(({ level }) => level));
  }

  get commands(): number {
    return Math.max(...this.nodes.map(({ commands }) => commands));
  }

  /** The state that only a write or an election may change. Followers' logs are omitted, because they may catch up at any time. */
  get still(): string {
    const nodes = this.nodes.map(({ id, state, term, leader }) => [id, state, term, leader]);
    return JSON.stringify({ nodes, lastIndex: this.lastIndex, commands: this.commands, votes: this.#votes });
  }
}

async function nodePicture(target: Target, position: number): Promise<NodeSample> {
  const reply = await ask(target, position, "GET", "/status?log=0");
  const status = jsonOf(reply) as Status;
  const { node: id, state, term, leader, logStart: commands } = status;
  const { clusterId, storeId, lastIndex, commitIndex, appliedIndex, level } = status.raft;
  return {
    id,
    state,
    term,
    leader,
    clusterId,
    storeId,
    lastIndex,
    commitIndex,
    appliedIndex,
    level,
    commands,
  };
}

/** Sends one of the fuzzer's own requests, with the required credentials. */
export async function ask(
  target: Target,
  node: number,
  method: string,
  path: string,
  body: Uint8Array | null = null,
): Promise<Reply> {
  const credential = target.secret ?? target.token;
  const headers: SentRequest["headers"] =
    credential === null ? [] : [["authorization", `Bearer ${credential}`]];
  const pending = target.send(node, { method, target: path, headers, body });
  await target.until(() => pending.reply !== null || pending.failure !== undefined, LIMIT_MS);
  const { reply } = pending;
  demand(reply !== null, () => `${method} ${path} at ${target.ids[node]}: ${pending.failure ?? "no reply"}`);
  demand(reply.status === 200, () => `${method} ${path} at ${target.ids[node]}: ${reply.status}`);
  return reply;
}
