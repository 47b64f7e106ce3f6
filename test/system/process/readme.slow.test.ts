import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect } from "vitest";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { startCluster } from "../../support/process/cluster-page.ts";
import { BIN, CHECKOUT, PINNED_NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const blocks = blocksOf("README.md", "sh");

test("the README's shell lines have no comments or single quotes, which cmd.exe would pass on as arguments", () => {
  expect(blocks.join("")).not.toMatch(/[#']/);
});

test.skipIf(IS_WINDOWS)(
  "the README's first use reads a key after the leader's death, and writes with curl",
  async ({ sandbox }) => {
    const { urls } = await startCluster(sandbox);
    const outputOf = async (block: string) => {
      const script = block
        .replace(/127\.0\.0\.1:800(\d)/g, (_, at) => new URL(urls[at]!).host)
        // The default addresses: all three nodes for `chaos`, and the first for `kv`.
        .replaceAll("npx raft-lite chaos", `RAFT_ADDRESS=${urls.join(",")} $&`)
        .replaceAll("npx raft-lite kv", `RAFT_ADDRESS=${urls[0]} $&`)
        .replaceAll("npx raft-lite", `"${PINNED_NODE}" "${BIN}"`)
        .replace(/^curl/gm, "curl -s")
        // Neither program ends its output with a line break here.
        .replace(/^(curl|.* kv get) .*$/gm, "$&; echo");
      const terminal = sandbox.run(block, "sh", ["-ec", script]);
      expect(await terminal.ended(60_000), terminal.transcript()).toMatchObject({ code: 0 });
      return terminal.lines.filter((line) => line !== "");
    };

    const [, , firstUse, withCurl] = blocks;
    expect(await outputOf(firstUse!)).toEqual([
      "green",
      expect.stringMatching(/^[ABC] has crashed, and stays down$/),
      expect.stringMatching(/^To end it/),
      "green",
      expect.stringMatching(/^[ABC] is started$/),
    ]);
    for (const url of urls) expect((await fetch(`${url}/status`)).status).toBe(200);
    const [written, status] = (await outputOf(withCurl!)).map((line) => JSON.parse(line));
    expect(written).toMatchObject({ ok: true, result: "OK" });
    expect(status).toMatchObject({ node: "B", log: expect.any(Array) });
  },
);

test.for([
  ["SIGKILL", 10_000, null],
  ["SIGINT", 2_000, 0],
  ["SIGTERM", 2_000, 0],
] as const)(
  "the README's task runs on one replica, and after %s the other takes over within %i ms",
  async ([signal, withinMs, code], { sandbox }) => {
    const { urls } = await startCluster(sandbox);
    const program = blocksOf("README.md", "ts")[0]!
      .replace(/http:\/\/127\.0\.0\.1:800(\d)/g, (_, at) => urls[at]!)
      .replace("raft-lite/client/node", pathToFileURL(join(CHECKOUT, "exports/client-node.ts")).href);
    writeFileSync(join(sandbox.directory, "app.mjs"), program);
    const first = sandbox.run("first", PINNED_NODE, ["app.mjs"]);
    await first.line("working");
    const second = sandbox.run("second", PINNED_NODE, ["app.mjs"]);
    await until(
      "the second waits",
      async () => (await fetch(`${urls[0]}/v1/kv/.raft-lite/locks/leaders/task/?keys`)).ok,
    );
    expect(second.stdout).toBe("");
    first.signal(signal);
    await second.line("working", withinMs);
    expect([(await first.ended()).code, first.stderr]).toEqual([code, ""]);
  },
);
