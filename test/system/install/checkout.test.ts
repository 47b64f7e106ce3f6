import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { NODE_20, NODE_26 } from "../../support/stock-node.ts";
import { LIMIT_MS, serves, User } from "./user.ts";

test("under a stock Node 26 with its own npm, `npm ci` succeeds and a single node serves a write", async ({
  sandbox,
}) => {
  const user = new User(sandbox, NODE_26);
  expect(await user.run("node --version")).toBe(`v${NODE_26}`);
  await user.run("npm ci");
  const [port] = (await sandbox.ports(1)) as [number];
  await user.start(`npm start -- --nodes 1 --port ${port}`).line(/Became Leader/);
  await serves(port);
});

test("under Node 20, the launcher and npm's scripts say in one line which Node they need", {
  tags: "extended",
}, async ({ sandbox }) => {
  const user = new User(sandbox, NODE_20);
  for (const script of ["prepare", "start", "test", "sim"]) {
    const running = user.start(`npm run --silent ${script}`);
    expect(await running.ended(LIMIT_MS)).toMatchObject({ code: 1 });
    expect(running.lines).toEqual([`raft-lite needs Node 26.6 or newer (found v${NODE_20})`]);
  }
});
