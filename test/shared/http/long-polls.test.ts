import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { LongPolls } from "../../../shared/http/object/long-polls.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import { remoteOf } from "../../../shared/programs/objects/remote.ts";
import { runnerOf } from "../../../shared/programs/runner-of.ts";
import { till } from "../../support/remote-object.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const wait: NodeApi["wait"] = async (subscribe) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const unsubscribe = subscribe(() => resolve());
  await promise;
  unsubscribe();
  return "woken";
};

function startPolls(keys: string) {
  const machine = till.create();
  vi.spyOn(runnerOf(machine)!.costs!, "readsPerTurn", "get").mockReturnValue(2);
  const { listeners } = remoteOf(machine)!;
  const polls = new LongPolls({ wait }, machine, (task) => void setTimeout(task, 0));
  const reads: string[] = [];
  let digest = "old";
  const answers = Array.from(keys, (key) => {
    const read = () => {
      reads.push(key);
      return { text: key, digest };
    };
    return polls.next({ key, known: digest, read }, undefined);
  });
  return {
    answers,
    listeners,
    change(to: string) {
      digest = to;
      for (const listener of listeners) listener();
    },
    readsOfTurn() {
      reads.length = 0;
      vi.runOnlyPendingTimers();
      return reads.join("");
    },
  };
}

test("after a change, only a few long polls are re-evaluated per event loop turn, and further changes starve none", () => {
  const { change, readsOfTurn } = startPolls("abcdea");
  change("old");
  expect(readsOfTurn()).toBe("ab");
  change("old");
  expect(Array.from({ length: 4 }, readsOfTurn)).toEqual(["cd", "ea", "b", ""]);
});

test("the state machine keeps no listener after the last long poll", async () => {
  const { answers, listeners, change } = startPolls("abc");
  change("new");
  await vi.runAllTimersAsync();
  expect((await Promise.all(answers)).map((message) => message?.text)).toEqual(["a", "b", "c"]);
  expect(listeners.size).toBe(0);
});
