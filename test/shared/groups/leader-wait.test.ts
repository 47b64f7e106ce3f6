import { expect, test } from "vitest";
import type { RaftNode } from "../../../shared/node/node.ts";
import { LeaderWait } from "../../../worker/durable-object/leader-wait.ts";

class ElectedNode {
  readonly isCaughtUpLeader: boolean = true;
  readonly #urls: readonly string[] = ["http://a.test"];

  get level(): number {
    return this.#urls.length;
  }

  memberUrls(): readonly string[] {
    return this.#urls;
  }
}

const waitingNode = new LeaderWait(new ElectedNode() as unknown as RaftNode, 300).waitingNode();

test("a request that waits for a leader sees the node's other members", () => {
  expect([waitingNode.level, waitingNode.memberUrls()]).toEqual([1, ["http://a.test"]]);
});

test("it proposes no pair of commands, even if its node has been elected", () => {
  expect(waitingNode.isCaughtUpLeader).toBe(false);
});
