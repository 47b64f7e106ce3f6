import { expect } from "vitest";
import { RELEASE } from "../../../shared/release.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { test } from "../../support/process/sandbox-test.ts";

const cells = (table: string) => table.split("\n").map((line) => line.split(/ {2,}/));

test("`status` with one address shows all members and their releases, and no lag for a dead leader", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const dead = await cluster.leader();
  await cluster.converged();
  await dead.kill();
  const leader = await cluster.leader();
  for (const { id: asked, url } of cluster.running) {
    const { code, stdout } = await runRaftLite(sandbox, url, ["status"]);
    const rows = cells(stdout).slice(1, 4);
    expect(rows[0]![0]).toBe(asked);
    const json = JSON.parse((await runRaftLite(sandbox, "", ["status", "--json", url])).stdout);
    expect(json.nodes[0].status.node).toBe(asked);
    expect(rows.toSorted().map((row) => [row[0], row[6], row[8]])).toEqual(
      cluster.nodes.map(({ id }) =>
        id === dead.id ? [id, "-", "(connection refused)"] : [id, "0", RELEASE],
      ),
    );
    expect([code, stdout.trimEnd().split("\n").at(-1)]).toEqual([0, `2 of 3 nodes follow ${leader.id}`]);
    const members = JSON.parse(
      (await runRaftLite(sandbox, dead.url, ["members", "--json", "--url", url])).stdout,
    );
    expect(members).toContainEqual(expect.objectContaining({ id: dead.id, lag: null, version: RELEASE }));
  }
  await (await cluster.follower()).kill();
  const alone = await runRaftLite(sandbox, "", ["status", leader.url]);
  expect(alone).toMatchObject({ code: 1, stdout: expect.stringContaining("no quorum") });
});
