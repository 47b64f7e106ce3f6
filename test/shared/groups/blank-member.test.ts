import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { BootstrappingMember } from "../../../shared/groups/blank-member.ts";
import { executeCall, isGroupEmpty } from "../../../shared/groups/blank-member.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import { DELETION } from "../../../shared/storage/deletion.ts";
import { platformHost } from "../../../worker/groups/platform-host.ts";

/** Another member's answer to "are you blank?". */
const ANSWERS = {
  blank: () => Promise.resolve(true),
  bootstrapped: () => Promise.resolve(false),
  stopped: () => Promise.resolve(null),
  broken: () => Promise.reject(new Error("Network connection lost")),
  silent: () => new Promise<never>(() => undefined),
};
type Other = keyof typeof ANSWERS;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function blankMember(...others: readonly Other[]) {
  const execute = vi.fn(async () => ({ result: "from the log", time: 7 }));
  const member = {
    isBlank: true,
    bootstrap: async () => {
      member.isBlank = false;
    },
    askOthers: () => others.map((other) => ANSWERS[other]()),
    node: async () => ({ execute }) as unknown as Pick<NodeApi, "execute">,
  };
  return { member, execute };
}

/** Resolves with whether a read finds the group empty, or with its error. */
async function read(member: BootstrappingMember): Promise<unknown> {
  const answer = isGroupEmpty(member, platformHost).catch((error: unknown) => error);
  await vi.runAllTimersAsync();
  return await answer;
}

test.each<Other>(["blank", "stopped", "broken", "silent"])(
  "two blank members show that a group is empty, and the read creates no tables (the third is %s)",
  async (third) => {
    const { member } = blankMember(third, "blank");
    expect(await read(member)).toBe(true);
    expect(member.isBlank).toBe(true);
  },
);

test("a blank member creates its tables for a read if another member has some", async () => {
  const { member } = blankMember("silent", "bootstrapped");
  expect(await read(member)).toBe(false);
  expect(member.isBlank).toBe(false);
});

test.each<Other>(["stopped", "broken", "silent"])(
  "a blank member does not report an empty group if both others are %s",
  async (other) => {
    const { member } = blankMember(other, other);
    expect(await read(member)).toMatchObject({ code: "no-leader", details: { outcome: "none" } });
    expect(member.isBlank).toBe(true);
  },
);

test("the deletion of an empty group goes through the log, so that a late duplicate erases nothing", async () => {
  const { member, execute } = blankMember("blank", "blank");
  const call = { id: "deletion", until: 20_000 };
  expect(await executeCall(member, { command: DELETION, call }, 1000)).toEqual({
    value: "from the log",
    time: 7,
  });
  expect(member.isBlank).toBe(false);
  expect(execute.mock.calls).toEqual([
    [DELETION.schema, DELETION.bytes, { timeoutMs: 1000, forward: true, call }],
  ]);
});
