import { expect, test, vi } from "vitest";
import { SimulatedNetwork } from "../../../sim/cluster/network.ts";
import { Scheduler } from "../../../sim/cluster/scheduler.ts";
import { Counts } from "../../../sim/counts.ts";
import { Random } from "../../../sim/random.ts";

const RELIABLE = {
  minDelayMs: 1,
  maxDelayMs: 2,
  lossRate: 0,
  duplicateRate: 0,
  longDelayRate: 0,
  longDelayMs: 0,
};

const machine = (id: string) => ({ id, port: "open" as const, receive: vi.fn(), connectionClosed() {} });

test.each([
  ["closed", ["refused"]],
  ["silent", []],
] as const)(
  "a request in flight to an alias does not follow a machine that moves and leaves a %s port",
  async (port, expected) => {
    const scheduler = new Scheduler();
    const network = new SimulatedNetwork(scheduler, new Random(1, "network"), new Counts(), RELIABLE);
    const [sender, mover] = [machine("A"), machine("B")];
    const failures: string[] = [];
    const callbacks = { replied() {}, failed: (failure: string) => void failures.push(failure) };
    network.add(mover, ["http://old", "http://alias"]);

    network.post(sender, "http://old", "before", callbacks);
    network.post(sender, "http://alias", "lost", callbacks);
    network.move(mover, "http://old", "http://new", port);
    network.post(sender, "http://new", "after", callbacks);
    while (await scheduler.step());

    expect(mover.receive.mock.calls.map(([body]) => body).sort()).toEqual(["after", "before"]);
    expect(failures).toEqual(expected);
  },
);
