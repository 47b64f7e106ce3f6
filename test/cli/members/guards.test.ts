import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, vi } from "vitest";
import { membersCommand } from "../../../cli/commands/members-command.ts";
import { nodeCommand } from "../../../cli/commands/node-command.ts";
import { DiskFullSupervisor } from "../../../ec2-node/disk-full-supervisor.ts";
import { Client } from "../../../shared/client/client.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { POLLING, until } from "../../support/until.ts";
import type { Run } from "../in-process.ts";
import { runInProcess, said, startInProcess, startNodeIn } from "../in-process.ts";

/** Which members `raft-lite members remove` and `node --replace` remove, and which they must not. */
const LONG = { tags: "long", timeout: 120_000 };

async function votersAt(url: string): Promise<string> {
  const members = (await (await fetch(`${url}/v1/members`)).json()) as MemberStatus[];
  const ids = members.filter(({ role }) => role === "voter").map(({ id }) => id);
  return ids.sort().join(" ");
}

/** Starts the node A, and lets the others join it. */
async function startCluster(sandbox: Sandbox, ...ids: string[]) {
  const { url } = await startNodeIn(sandbox, "A");
  const others = [];
  // A node that is removed reports that as a fatal error.
  for (const id of ids)
    others.push(await startNodeIn(sandbox, id, { join: [url], onFatal: () => undefined }));
  await expect.poll(() => votersAt(url), POLLING).toBe(["A", ...ids].join(" "));
  return { url, others };
}

describe("`members remove`", () => {
  const members = (url: string, ...words: string[]) => runInProcess(membersCommand(), words, url);

  test("it refuses the last voter, and has no --force", LONG, async ({ sandbox }) => {
    const { url } = await startCluster(sandbox);
    expect(await members(url, "remove", "A")).toEqual(said(1, "it is the last voter"));
    expect(await members(url, "remove", "A", "--force")).toEqual(said(2, "unknown option"));
    expect(await votersAt(url)).toBe("A");
  });

  test("it removes only the member with exactly that id", LONG, async ({ sandbox }) => {
    const { url } = await startCluster(sandbox, "B", "B2");
    for (const id of ["b", "C", "B?", "B#2", "B/", "%42", "B,B2"])
      expect(await members(url, "remove", id), id).toEqual(said(1, "there is no member with that id"));
    for (const words of [[], ["B", "B2"], ["B", "--dry-run"], ["B", "--url", ""]])
      expect((await members(url, "remove", ...words)).code, String(words)).toBe(2);
    expect((await members(url, "remove", "")).code).toBe(1);
    expect(await votersAt(url)).toBe("A B B2");
    expect((await members(url, "remove", "B")).stdout).toContain("Removed member B");
    expect(await votersAt(url)).toBe("A B2");
    expect(existsSync(join(sandbox.directory, "B", "raft.sqlite"))).toBe(true);
  });

  test(
    "it refuses a voter that the majority needs, and removes one that is down",
    LONG,
    async ({ sandbox }) => {
      const { url, others } = await startCluster(sandbox, "B", "C");
      await others[1]!.stop();
      expect(await members(url, "remove", "B")).toEqual(
        said(1, "a majority of the remaining voters must be reachable"),
      );
      expect(await votersAt(url)).toBe("A B C");
      expect((await members(url, "remove", "C")).code).toBe(0);
      expect(await votersAt(url)).toBe("A B");
    },
  );

  test("--url wins over RAFT_ADDRESS, before or after `remove`", LONG, async ({ sandbox }) => {
    const { url } = await startCluster(sandbox, "B");
    const named = await startNodeIn(sandbox, "N");
    for (const words of [
      ["--url", named.url, "remove", "B"],
      ["remove", "B", "--url", named.url],
    ])
      expect(await members(url, ...words)).toEqual(said(1, "there is no member with that id"));
    expect(await votersAt(url)).toBe("A B");
  });
});

describe("`node`", () => {
  /** Runs `raft-lite node` in the sandbox's `folder` until `work` is done. */
  async function withNode(
    sandbox: Sandbox,
    folder: string,
    words: string[],
    work: (run: Run, url: string) => Promise<unknown>,
  ): Promise<void> {
    // A node tunes V8, which would affect the other tests in this process.
    vi.spyOn(process.getBuiltinModule("node:v8"), "setFlagsFromString").mockReturnValue();
    const stop = vi.spyOn(DiskFullSupervisor.prototype, "stop");
    const [port] = await sandbox.ports(1);
    const place = ["--host", "127.0.0.1", "--port", `${port}`, "--data-dir", join(sandbox.directory, folder)];
    const run = startInProcess(nodeCommand(), [...place, "--trace", "off", ...words]);
    try {
      await work(run, `http://127.0.0.1:${port}`);
    } finally {
      run.terminate();
      await run.ended;
      // A command that fails leaves its node to the process's exit. Here that node still has to stop, and reports it.
      using _silence = vi.spyOn(process.stdout, "write").mockReturnValue(true);
      await stop.mock.results.at(-1)?.value;
    }
  }

  const ends = (code: number, text: string) => async (run: Run) =>
    expect(await run.ended).toMatchObject({ code, stderr: expect.stringContaining(text) });
  const hasVoters = (url: string, ids: string) => () => expect.poll(() => votersAt(url), POLLING).toBe(ids);

  test(
    "--join replaces nobody, and --replace replaces only the voter that it names",
    LONG,
    async ({ sandbox }) => {
      const { url } = await startCluster(sandbox, "B", "C");
      await withNode(sandbox, "D", ["--id", "D", "--join", url, "--replace", "B"], hasVoters(url, "A C D"));
      await withNode(sandbox, "E", ["--id", "E", "--join", url], hasVoters(url, "A C D E"));
    },
  );

  test("a new node takes a member's id only with --replace", LONG, async ({ sandbox }) => {
    const { url, others } = await startCluster(sandbox, "B", "C");
    await others[0]!.stop();
    const addressOfB = async () =>
      ((await (await fetch(`${url}/v1/members`)).json()) as MemberStatus[]).find(({ id }) => id === "B")
        ?.address;
    const words = ["--id", "B", "--join", url];
    await withNode(sandbox, "empty", words, ends(1, "--replace B"));
    expect([await votersAt(url), await addressOfB()]).toEqual(["A B C", others[0]!.url]);
    await withNode(sandbox, "new", [...words, "--replace", "B"], async (_, own) => {
      await expect.poll(addressOfB, POLLING).toBe(own);
      await hasVoters(url, "A B C")();
    });
  });

  test("--replace refuses a voter that does not exist", LONG, async ({ sandbox }) => {
    const { url } = await startCluster(sandbox, "B");
    await withNode(
      sandbox,
      "D",
      ["--id", "D", "--join", url, "--replace", "b"],
      ends(1, "there is no voter b"),
    );
    expect(await votersAt(url)).toBe("A B");
  });

  test(
    "--replace is wrong usage without --join, with --learner or --peers, and if empty",
    LONG,
    async ({ sandbox }) => {
      const { url } = await startCluster(sandbox);
      for (const [words, text] of [
        [["--replace", "A"], "--replace needs --join"],
        [["--replace", "A", "--join", url, "--learner"], "a learner cannot replace a voter"],
        [["--replace", "A", "--join", url, "--peers", url], "--join and --peers"],
        [["--replace", "", "--join", url], "--replace"],
      ] as const)
        await withNode(sandbox, "D", ["--id", "D", ...words], ends(2, text));
      expect(existsSync(join(sandbox.directory, "D"))).toBe(false);
      expect(await votersAt(url)).toBe("A");
    },
  );

  test(
    "it refuses the directory of a running node or of another id, and keeps the data",
    LONG,
    async ({ sandbox }) => {
      const first = await startNodeIn(sandbox, "A");
      await first.execute("SET x=1");
      await withNode(sandbox, "A", ["--id", "A"], ends(1, "in use"));
      await first.stop();
      await withNode(sandbox, "A", ["--id", "B"], ends(1, "belongs to node A"));
      await withNode(sandbox, "A", ["--id", "A"], async (_, url) => {
        const entry = await until("the node has started", () => new Client({ nodes: [url] }).get("x"));
        expect(entry.text()).toBe("1");
      });
    },
  );
});
