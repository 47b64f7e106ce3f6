import { expect, onTestFinished, test, vi } from "vitest";
import { Rooms } from "../../../shared/node/wiring.ts";
import type { Service } from "../../../shared/replica/services.ts";
import { Services } from "../../../shared/replica/services.ts";
import { cluster } from "../../support/virtual/world.ts";

const NEVER = Number.POSITIVE_INFINITY;

/** Attaches a service to the leader of a running cluster. */
async function attachToLeader<Attached extends Service>(
  service: Attached,
  ...options: Parameters<typeof cluster>
) {
  const open = vi.spyOn(Rooms, "open");
  onTestFinished(() => open.mockRestore());
  const world = await cluster(...options);
  const rooms: Rooms[] = await Promise.all(open.mock.results.map(({ value }) => value));
  const { state } = rooms.find((one) => one.state.id === world.leader.id)!;
  state.services.attach(service);
  return { world, state };
}

test("a service runs when it is due, and not in the turns before", async () => {
  const times: number[] = [];
  const service = {
    dueAt: NEVER,
    run(now: number) {
      times.push(now);
      this.dueAt = NEVER;
    },
  };
  const { world, state } = await attachToLeader(service);
  const dueAt = state.clock.now() + 1_234;
  service.dueAt = dueAt;
  state.turns.schedule();
  await world.run(3_000);
  expect(times).toEqual([expect.closeTo(dueAt, -1)]);
});

test("a poll causes no turn of its own", async () => {
  const services = new Services();
  const poll = vi.fn();
  services.attach({ pollAt: 100, poll });
  expect(services.dueAt).toBe(NEVER);
  for (const now of [99, 100, 150]) services.poll(now);
  expect(poll.mock.calls).toEqual([[100], [150]]);
});

test("a service hears of the applied index once that reaches the one it awaits", () => {
  const services = new Services();
  const applied = vi.fn();
  services.attach({ awaitedIndex: 5, applied });
  services.attach({ awaitedIndex: null, applied });
  services.applied(4, 10);
  services.applied(5, 20);
  expect(applied.mock.calls).toEqual([[20]]);
});

test("a service that detaches itself during an event does not keep it from the next service", () => {
  const services = new Services();
  const heard: string[] = [];
  const first: Service = services.attach({
    on: {
      configuration() {
        heard.push("first");
        services.detach(first);
      },
    },
  });
  services.attach({ on: { configuration: () => heard.push("second") } });
  services.emit("configuration");
  services.emit("configuration");
  expect(heard).toEqual(["first", "second", "second"]);
});
