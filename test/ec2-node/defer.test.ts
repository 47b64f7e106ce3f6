import { expect, vi } from "vitest";
import { startNode } from "../../ec2-node/start-node.ts";
import { defineObject } from "../../exports/main.ts";
import { test } from "../support/process/sandbox-test.ts";

const counter = defineObject({ initial: () => ({ n: 0 }), commands: { add: (state) => ++state.n } });

test.for(["before", "after"])(
  "an embedded node serves under fake timers that were installed %s its start",
  { tags: "long" },
  async (when, { sandbox, onTestFinished }) => {
    onTestFinished(() => void vi.useRealTimers());
    if (when === "before") vi.useFakeTimers();
    const options = { id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A"), log: vi.fn() };
    await using node = await startNode({ ...options, stateMachine: counter.create() });
    const add = async () => (await node.execute(counter.commands.add())).result;
    await add();
    if (when === "after") vi.useFakeTimers();
    for (const count of [2, 3, 4]) expect(await add()).toBe(count);
    const results = await Promise.all([1, 2].map(() => add()));
    expect([...results, await add()]).toEqual([5, 6, 7]);
    vi.useRealTimers();
  },
);
