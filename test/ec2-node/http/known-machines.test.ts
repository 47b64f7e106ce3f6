import dns from "node:dns";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { KnownMachines } from "../../../ec2-node/http/known-machines.ts";
import { ownAddresses } from "../../../ec2-node/options/self.ts";

function machinesOf(urls: string[]): KnownMachines {
  const machines = new KnownMachines(() => urls);
  onTestFinished(() => machines.close());
  return machines;
}

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test("loopback, this machine and the peers are known in every spelling, and their neighbors are not", () => {
  const urls = [
    "http://203.0.113.1:8000",
    "https://[2001:db8::1]:8000/raft",
    "http://[::ffff:203.0.113.3]:1",
  ];
  const machines = machinesOf([...urls, "http://[fe80::7]:8000"]);
  const known = ["127.0.0.9", "::1", "::ffff:127.0.0.1", "203.0.113.1", "::ffff:203.0.113.1", "203.0.113.3"];
  for (const address of [...known, "2001:DB8:0::1", "fe80::7%eth0", ...ownAddresses()])
    expect(machines.has(address), address).toBe(true);
  for (const address of ["203.0.113.10", "::ffff:203.0.113.2", "2001:db8::2", ""])
    expect(machines.has(address), address).toBe(false);
});

test("a change of the peers applies at once", () => {
  const urls = ["http://203.0.113.1:8000"];
  const machines = machinesOf(urls);
  urls[0] = "http://203.0.113.2:8000";
  expect([machines.has("203.0.113.1"), machines.has("203.0.113.2")]).toEqual([false, true]);
});

test("a host name counts with its last addresses, which are refreshed in the background", async () => {
  vi.useFakeTimers();
  const asked: ((error: Error | null, found?: object[]) => void)[] = [];
  vi.spyOn(dns, "lookup").mockImplementation(((_: string, __: object, done: (typeof asked)[0]) => {
    asked.push(done);
  }) as never);
  const machines = machinesOf(["http://b.test:8000"]);
  const known = () => ["203.0.113.1", "2001:db8::1", "203.0.113.2"].filter((one) => machines.has(one));
  const answer = async (...addresses: string[]) => {
    const error = addresses.length === 0 ? new Error("no answer") : null;
    asked.shift()!(
      error,
      addresses.map((address) => ({ address })),
    );
    await vi.advanceTimersByTimeAsync(5_000);
  };
  expect(known()).toEqual([]);
  await answer("203.0.113.1", "2001:db8::1");
  expect(asked).toHaveLength(1);
  await answer();
  expect(known()).toEqual(["203.0.113.1", "2001:db8::1"]);
  await answer("203.0.113.2");
  expect(known()).toEqual(["203.0.113.2"]);
});
