import type { LookupAddress } from "node:dns";
import { describe, expect, test } from "vitest";
import { NameLookup } from "../../../ec2-node/peers/name-lookup.ts";

const ONE: readonly LookupAddress[] = [{ address: "10.0.0.1", family: 4 }];
const TWO: readonly LookupAddress[] = [{ address: "10.0.0.2", family: 4 }];

/** A fake DNS resolver and clock. The test supplies each result and advances the time. */
class Desk {
  now = 0;
  readonly asked: string[] = [];
  readonly #pending = new Map<string, PromiseWithResolvers<readonly LookupAddress[]>>();
  readonly names = new NameLookup(
    (name) => {
      this.asked.push(name);
      const answer = Promise.withResolvers<readonly LookupAddress[]>();
      this.#pending.set(name, answer);
      return answer.promise;
    },
    () => this.now,
  );

  /** Resolves with the first address, or the error's message. */
  find(name: string): Promise<string> {
    return new Promise((resolve) => {
      this.names.lookup(name, { all: true }, (error, found) =>
        resolve(error ? error.message : (found as LookupAddress[])[0]!.address),
      );
    });
  }

  async found(name: string, addresses: readonly LookupAddress[]): Promise<void> {
    this.#pending.get(name)!.resolve(addresses);
    await settled();
  }

  async failed(name: string): Promise<void> {
    this.#pending.get(name)!.reject(new Error(`no ${name}`));
    await settled();
  }
}

function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

describe("DNS lookups", () => {
  test("concurrent requests for one host name share a DNS lookup", async () => {
    const desk = new Desk();
    const answers = [desk.find("b"), desk.find("b"), desk.find("b")];
    await desk.found("b", ONE);
    expect(await Promise.all(answers)).toEqual(["10.0.0.1", "10.0.0.1", "10.0.0.1"]);
    expect(desk.asked).toEqual(["b"]);
  });

  test("the cached address is used during a new lookup, and after that lookup fails", async () => {
    const desk = new Desk();
    const first = desk.find("b");
    await desk.found("b", ONE);
    await first;
    desk.now += 60_000;
    expect(await desk.find("b")).toBe("10.0.0.1");
    expect(desk.asked).toEqual(["b", "b"]);
    await desk.failed("b");
    expect(await desk.find("b")).toBe("10.0.0.1");
    expect(desk.names.isUnresolved("b")).toBe(false);

    desk.now += 60_000;
    await desk.find("b");
    await desk.found("b", TWO);
    expect(await desk.find("b")).toBe("10.0.0.2");
  });

  test("at most two DNS lookups run at once, and at most one for names that failed before", async () => {
    const desk = new Desk();
    const lost = [desk.find("lost1"), desk.find("lost2")];
    const good = desk.find("good");
    expect(desk.asked).toEqual(["lost1", "lost2"]);
    desk.now = 10_000;
    await desk.failed("lost1");
    await desk.failed("lost2");
    await desk.found("good", ONE);
    expect(await Promise.all([...lost, good])).toEqual(["no lost1", "no lost2", "10.0.0.1"]);

    desk.now = 30_000;
    desk.asked.length = 0;
    void desk.find("lost1");
    void desk.find("lost2");
    expect(desk.asked).toEqual(["lost1"]);
    const other = desk.find("other");
    expect(desk.asked).toEqual(["lost1", "other"]);
    await desk.found("other", TWO);
    expect(await other).toBe("10.0.0.2");
    await desk.failed("lost1");
    expect(desk.asked).toEqual(["lost1", "other", "lost2"]);
  });

  test("a failed DNS lookup is cached for as long as the lookup took", async () => {
    const desk = new Desk();
    const first = desk.find("lost");
    desk.now = 10_000;
    await desk.failed("lost");
    await first;
    desk.now = 19_999;
    expect(await desk.find("lost")).toBe("no lost");
    expect(desk.names.isUnresolved("lost")).toBe(true);
    expect(desk.asked).toEqual(["lost"]);
    desk.now = 20_000;
    void desk.find("lost");
    expect(desk.asked).toEqual(["lost", "lost"]);
  });

  test("a lookup for a single address returns the first result", async () => {
    const desk = new Desk();
    const answer = new Promise((resolve) => {
      desk.names.lookup("b", {}, (_error, address, family) => resolve([address, family]));
    });
    await desk.found("b", [...TWO, ...ONE]);
    expect(await answer).toEqual(["10.0.0.2", 4]);
  });
});
