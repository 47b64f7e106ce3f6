import { expect } from "vitest";
import { startCluster } from "../../support/process/cluster-page.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

test("`raft-lite chaos` prints which fault it ended and which faults remain", async ({ sandbox }) => {
  const { urls } = await startCluster(sandbox);
  const chaos = async (...words: string[]) => {
    const running = sandbox.raftLite("chaos", ["chaos", ...words, "--url", urls[0]!]);
    expect(await running.ended()).toMatchObject({ code: 0 });
    return running.lines.map((line) => line.replace(/To undo: .* chaos /, "→ "));
  };
  await chaos("cut", "B");
  expect(await chaos("reconnect", "A")).toEqual([
    "A is not cut off",
    `B is still cut off. → reconnect B --url ${urls[0]}`,
  ]);
  expect(await chaos("reconnect")).toEqual(["B was reconnected"]);
  expect(await chaos("reconnect")).toEqual(["No node is cut off"]);

  await chaos("stop", "C");
  expect((await chaos("crash", "C"))[0]).toBe("C was killed and will stay down");
  expect(await chaos("start", "B")).toEqual([
    "B is not stopped",
    `C is still stopped. → start C --url ${urls[0]}`,
  ]);
  expect(await chaos("start")).toEqual(["C was started"]);

  expect((await chaos("stop", "A"))[1]).toBe(`→ start A --url ${urls[1]}`);
  await expect(fetch(`${urls[0]}/health`)).rejects.toThrow();
  await fetch(`${urls[1]}/A/chaos/start`, { method: "POST" });
  await until("A is back", async () => (await fetch(`${urls[0]}/health`)).ok);

  // Partition A, so that the node which receives the `chaos` request knows no leader or a stale one.
  await chaos("cut", "A");
  await until("the others have a leader", async () => (await fetch(`${urls[1]}/v1/kv/x`)).status === 404);
  expect((await chaos("cut", "leader"))[0]).toMatch(/^[BC] is cut off/);
  expect(await chaos("reconnect")).toHaveLength(2);
});

test("`chaos cut --command` names the node that is cut off as the cause, and not its peers", async ({
  sandbox,
}) => {
  const { urls } = await startCluster(sandbox);
  const running = sandbox.raftLite("chaos", [
    "chaos",
    "cut",
    "leader",
    "--command",
    "SET x=7",
    "--url",
    urls[0]!,
  ]);
  expect(await running.ended()).toMatchObject({ code: 0 });
  const [id] = running.lines[0]!.split(" is cut off");
  expect(running.lines[1]).toBe(
    `SET x=7: ${id} cannot reach a majority because it is cut off (outcome unknown: it may have been applied, or may still be)`,
  );
});
