import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import type { ClientError } from "../../../shared/client/errors.ts";
import { UnknownOutcomeError } from "../../../shared/client/errors.ts";
import type { Cluster } from "../../support/process/cluster.ts";
import { HOSTS } from "../../support/process/hosts.ts";
import { test } from "../../support/process/sandbox-test.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";

/** Writes each key once, and records the outcome of each write. */
class KeyWriter {
  readonly acknowledged: string[] = [];
  readonly unknown: string[] = [];
  readonly notExecuted: string[] = [];
  readonly #client: Client;
  readonly #loop: Promise<void>;
  #stopping = false;

  constructor(cluster: Cluster<TestNode>, name: string) {
    this.#client = new Client({ nodes: cluster.nodes.map(({ url }) => url), timeoutMs: 20_000 });
    this.#loop = this.#write(name);
  }

  async #write(name: string): Promise<void> {
    for (let n = 0; !this.#stopping; n++) {
      const key = `w/${name}/${n}`;
      try {
        const { ok } = await this.#client.put(key, String(n));
        expect(ok).toBe(true);
        this.acknowledged.push(key);
      } catch (error) {
        const list = error instanceof UnknownOutcomeError ? this.unknown : this.notExecuted;
        expect(error).toMatchObject({ outcome: list === this.unknown ? "unknown" : "none" });
        list.push(key);
        await sleep(5);
      }
    }
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#loop;
  }
}

describe.each(HOSTS)("the client against %s", (_host, start) => {
  test("when the leader is killed during writes, the client loses no acknowledged write and has no unknown outcome", async ({
    sandbox,
  }) => {
    const cluster = await start(sandbox, "ABC");
    await cluster.leader();
    const client = new Client({ nodes: cluster.nodes.map(({ url }) => url) });

    const retries: ClientError[] = [];
    // The watches start on different nodes, so that the first crash affects one of them.
    const watches = cluster.nodes.map(() => {
      const shown: number[] = [];
      const states = client.watch("round", { onRetry: (error) => retries.push(error) });
      const ended = (async () => {
        for await (const { entry } of states) if (entry !== null) shown.push(Number(entry.text()));
      })();
      return { shown, states, ended };
    });

    const writers = ["a", "b", "c", "d", "e", "f"].map((name) => new KeyWriter(cluster, name));
    const count = () => writers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
    const more = (extra: number) => {
      const wanted = count() + extra;
      return until(`${extra} more writes`, () => count() >= wanted);
    };
    for (let round = 1; round <= 2; round++) {
      await more(50);
      const leader = await cluster.leader();
      await leader.kill();
      await more(50);
      expect(await client.put("round", String(round))).toMatchObject({ ok: true });
      const areAllThere = () => watches.every(({ shown }) => shown.at(-1) === round);
      await until(`all watches show round ${round}`, areAllThere);
      // Do not wait for the restart, because the other two nodes are a majority.
      void leader.start();
    }
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const { shown, states, ended } of watches) {
      await states.return();
      await ended;
      expect(shown).toEqual([1, 2]);
    }
    expect(retries).not.toEqual([]);

    const found = new Set(await client.keys("w/"));
    const lists = (pick: (writer: KeyWriter) => readonly string[]) => writers.flatMap(pick);
    expect(lists(({ acknowledged }) => acknowledged).filter((key) => !found.has(key))).toEqual([]);
    expect(lists(({ notExecuted }) => notExecuted).filter((key) => found.has(key))).toEqual([]);
    const known = new Set(lists(({ acknowledged, unknown }) => [...acknowledged, ...unknown]));
    expect([...found].filter((key) => !known.has(key))).toEqual([]);
    expect(lists(({ unknown }) => unknown)).toEqual([]);
  });

  test("16 clients that lose responses during repeated leader kills see no error and no duplicate execution", async ({
    sandbox,
  }) => {
    const cluster = await start(sandbox, "ABC");
    await cluster.leader();
    let lost = 0;
    const losing = async (request: Request) => {
      const response = await fetch(request);
      if (request.method === "GET" || Math.random() >= 0.2) return response;
      await response.arrayBuffer();
      lost++;
      throw new TypeError("fetch failed");
    };
    const client = new Client({
      nodes: cluster.nodes.map(({ url }) => url),
      fetch: losing,
      timeoutMs: 60_000,
    });
    let writes = 0;
    let isOver = false;
    const callers = Promise.all(
      Array.from({ length: 16 }, async (_, caller) => {
        await client.put(`n${caller}`, "0");
        for (let count = 0; !isOver; count++, writes++) {
          // A second execution would find the next number, and return false.
          const { result } = await client.command(`CAS n${caller} ${count} ${count + 1}`);
          expect(result).toBe(true);
        }
      }),
    );
    const more = (wanted: number) =>
      Promise.race([callers, until(`${wanted} writes`, () => writes >= wanted)]);
    for (let kills = 0; kills < 4; kills++) {
      await more(writes + 100);
      const leader = await cluster.leader();
      await leader.kill();
      await more(writes + 50);
      await leader.start();
    }
    isOver = true;
    await callers;
    const counts = (await client.list("n")).map((entry) => Number(entry.text()));
    expect(counts.reduce((sum, count) => sum + count)).toBe(writes);
    expect(lost).toBeGreaterThan(50);
  });
});
