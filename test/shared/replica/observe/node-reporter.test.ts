import { describe, expect, test } from "vitest";
import type { NodeEvent } from "../../../../shared/replica/observe/events.ts";
import { NodeReporter } from "../../../../shared/replica/observe/node-reporter.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";

/** The event listener and the entry counter each get committed commands, whether or not the other is configured. */

const clock = { now: () => 7, wallTime: () => 0 };
const entries = () => [
  {
    index: 5,
    term: 1,
    kind: "command" as const,
    size: 0,
    data: { time: 0, origin: null, schema: 1, bytes: new Uint8Array() },
    ordinal: 3,
  },
];

describe("a committed command", () => {
  test.each([
    ["is counted and emitted if the counter does not suppress events", true, false, 1, 1],
    ["is only counted if the counter suppresses events", true, true, 1, 0],
    ["is counted when there is no event listener", false, false, 1, 0],
    ["is emitted as an event if there is no counter", true, null, 0, 1],
  ])("a committed command %s", (_name, listens, answer, asked, told) => {
    const counted: unknown[] = [];
    const events: NodeEvent[] = [];
    const reporter = new NodeReporter(
      {
        onEvent: listens ? (event) => events.push(event) : undefined,
        countEntries:
          answer === null
            ? undefined
            : (...count) => {
                counted.push(count);
                return answer;
              },
      },
      clock,
      {} as StateMachine,
    );
    reporter.committed({ count: 1, ordinal: 3 }, true, entries);
    expect(counted).toEqual(asked ? [["committed", 1, 3, true, 7]] : []);
    expect(events.map(({ trace }) => trace)).toEqual(
      told ? [{ type: "entry-committed", leader: true, ordinal: 3, index: 5 }] : [],
    );
  });
});
