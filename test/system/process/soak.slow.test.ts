import { join } from "node:path";
import { expect } from "vitest";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const SOAK = [join(CHECKOUT, "bench/main.ts"), "soak", "--minutes", "0.01", "--seconds", "4"];
const onLinux = test.runIf(process.platform === "linux");

onLinux("a round has a fault, a checked history and the sizes of the steady node", async ({ sandbox }) => {
  const soak = sandbox.run("soak", NODE, SOAK);
  expect(await soak.ended()).toMatchObject({ code: 0 });
  expect(soak.lines).toContainEqual(
    expect.stringMatching(/^\| 1 \| SIG\w+ of \w+ [ABC]( \| [\d.,]+){6} \|$/),
  );
  expect(soak.lines.at(-1)).toBe("Nothing was lost. The run is too short to judge growth.");
});

onLinux("a run notices acknowledged writes that vanish", async ({ sandbox }) => {
  const soak = sandbox.run("soak", NODE, SOAK);
  const [url] = await until("the address of a node", () => /http:\S+/.exec(soak.transcript()));
  await until("the end of the run", async () => {
    if (soak.ending === null) await fetch(`${url}/v1/kv/checked/?recurse`, { method: "DELETE" });
    return soak.ending;
  });
  expect(soak.ending).toMatchObject({ code: 1 });
  expect(soak.lines.at(-1)).toMatch(/^FAILED: round 1 is not linearizable: .*checked\/1\//);
});
