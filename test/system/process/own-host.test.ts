import { join } from "node:path";
import { expect } from "vitest";
import { call } from "../../support/process/http.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const IDS = ["A", "B", "C"];
const WORDS = ["--import", join(CHECKOUT, "scripts/use-sources.ts"), join(CHECKOUT, "examples/own-host.ts")];

test("three example hosts keep a write through kill -9 of the leader, and of all", { tags: "long" }, async ({
  sandbox,
}) => {
  const ports = await sandbox.ports(IDS.length);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const cwd = sandbox.folder("data");
  const startAll = () =>
    IDS.map((id, at) =>
      sandbox.run(id, NODE, [...WORDS, id, String(ports[at]), ...urls.toSpliced(at, 1)], { cwd }),
    );
  const answer = (url: string, init = {}) =>
    until(`${url} answers`, async () => {
      const { status, text } = await call(url, init);
      return status < 500 && text;
    });
  const command = async (cmd: string) =>
    JSON.parse(await answer(`${urls[0]}/command`, { method: "POST", body: JSON.stringify({ cmd }) }));

  const nodes = startAll();
  await command("SET x=5");
  // Two nodes can bootstrap the cluster, and it survives a crash only once the third has joined.
  for (const url of urls) expect(await answer(`${url}/v1/kv/x?raw`)).toBe("5");
  const { leader } = await command("SET y=6");
  const at = IDS.indexOf(leader);
  nodes[at]!.signal("SIGKILL");
  await nodes[at]!.ended();
  expect(await answer(`${urls[(at + 1) % IDS.length]}/v1/kv/y?raw`)).toBe("6");

  for (const node of nodes.toSpliced(at, 1)) node.signal("SIGKILL");
  await Promise.all(nodes.map((node) => node.ended()));
  startAll();
  expect(await answer(`${urls[at]}/v1/kv/x?raw`)).toBe("5");
});
