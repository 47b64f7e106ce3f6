import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { until } from "../until.ts";
import { call } from "./http.ts";
import type { ProcessNode } from "./node.ts";
import type { Status, TestNode } from "./test-node.ts";

/** Nodes that list each other. */
export class Cluster<Node extends TestNode = ProcessNode> {
  readonly nodes: Node[];
  /** Nodes that are members no longer. */
  readonly former: Node[] = [];

  constructor(nodes: readonly Node[]) {
    this.nodes = [...nodes];
  }

  add(node: Node): void {
    this.nodes.push(node);
  }

  drop(node: Node): void {
    this.former.push(...this.nodes.splice(this.nodes.indexOf(node), 1));
  }

  /** Waits until the last of `nodes` reports exactly `nodes` as the voters. */
  async untilVoters(nodes: readonly Node[]): Promise<void> {
    const names = (all: readonly { readonly id: string }[]) =>
      all
        .map(({ id }) => id)
        .sort()
        .join();
    await until(`the voters ${names(nodes)}`, async () => {
      const { url, headers } = nodes.at(-1)!;
      const { status, text } = await call(`${url}/v1/members`, { headers });
      const members = status === 200 ? (JSON.parse(text) as MemberStatus[]) : [];
      if (names(members.filter(({ role }) => role === "voter")) !== names(nodes)) throw new Error(text);
      return true;
    });
  }

  node(id: string): Node {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`no node ${id}`);
    return found;
  }

  others(node: Node): Node[] {
    return this.nodes.filter((other) => other !== node);
  }

  get running(): Node[] {
    return this.nodes.filter((node) => node.running);
  }

  start(): void {
    for (const node of this.nodes) void node.start();
  }

  statuses(query = ""): Promise<Status[]> {
    return Promise.all(this.running.map((node) => node.status(query)));
  }

  /** Waits until all running nodes follow one leader in one term, and resolves with that leader. */
  leader(): Promise<Node> {
    return until("one leader that all follow", async () => {
      const statuses = await this.statuses("?log=0");
      const leader = statuses.find(({ state }) => state === "Leader");
      if (leader === undefined) return null;
      const agreed = statuses.every(({ term, leader: of }) => term === leader.term && of === leader.node);
      return agreed ? this.node(leader.node) : null;
    });
  }

  async follower(): Promise<Node> {
    const leader = await this.leader();
    return this.running.find((node) => node !== leader)!;
  }

  /** Waits until all running nodes have the same log, fully committed and applied. Resolves with one node's status. */
  converged(): Promise<Status> {
    return until("equal logs, wholly committed and applied", async () => {
      const statuses = await this.statuses("?log=all");
      const [first] = statuses;
      if (first === undefined) return null;
      const picture = (status: Status) =>
        JSON.stringify([status.log, status.commitIndex, status.raft.lastIndex, status.term, status.leader]);
      const equal = statuses.every(
        (status) =>
          picture(status) === picture(first) &&
          status.leader !== null &&
          status.raft.commitIndex === status.raft.lastIndex &&
          status.raft.appliedIndex === status.raft.lastIndex,
      );
      return equal && first.commitIndex === first.log.length - 1 ? first : null;
    });
  }
}
