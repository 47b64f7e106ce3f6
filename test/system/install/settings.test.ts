import { join } from "node:path";
import { expect } from "vitest";
import { INSTALL } from "../../support/install-page.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { NODE_26 } from "../../support/stock-node.ts";
import { until } from "../../support/until.ts";
import { LIMIT_MS, User } from "./user.ts";

const IGNORE_SCRIPTS = "npm config set ignore-scripts=true";
/** Returns to the state in which `npm ci` leaves a checkout under `ignore-scripts`. */
const UNDO_SETUP = "rm -f shared/http/page-html.ts";
const LOAD_CLIENT = `node --input-type=module --eval 'import "raft-lite/client/node"'`;

async function installFromGit(user: User): Promise<void> {
  await user.run("git init -q && git add . && git -c user.name=a -c user.email=a@b.invalid commit -qm all");
  await user.run("git clone -q --bare . ../source && mkdir ../app");
  const lines = [INSTALL.emptyProject, INSTALL.fromGit(join(user.home, "source")), LOAD_CLIENT];
  await user.run(lines.join("\n"), join(user.home, "app"));
}

test("with `ignore-scripts`, any of test, start, dev and pack can be the first command", async ({
  sandbox,
}) => {
  const user = new User(sandbox, NODE_26);
  await user.run(`${IGNORE_SCRIPTS} && npm ci`);
  expect(await user.run("npm test -- test/page/routes.test.ts")).toMatch(
    /^tests: [1-9]\d* passed, 0 failed/m,
  );

  for (const script of ["start", "dev"]) {
    const [port] = await sandbox.ports(3);
    const running = user.start(`${UNDO_SETUP} && npm run ${script} -- --port ${port}`);
    const getPage = () => fetch(`http://127.0.0.1:${port}/`, { headers: { accept: "text/html" } });
    await until(`${script} serves`, async () => (await getPage()).ok, LIMIT_MS);
    expect(await (await getPage()).text()).toContain("<title>Raft Lite</title>");
    running.signalGroup("SIGINT");
    await running.ended(LIMIT_MS);
  }

  await user.run(`${UNDO_SETUP} && mkdir ../project && ${INSTALL.pack}`);
  await user.run(`${INSTALL.project(user.checkout)}\n${LOAD_CLIENT}`, join(user.home, "project"));
});

test("with `ignore-scripts`, an install from a git URL builds the package", async ({ sandbox }) => {
  const user = new User(sandbox, NODE_26);
  await user.run(IGNORE_SCRIPTS);
  await installFromGit(user);
});

test("with npm 12, an install from a git URL builds the package", async ({ sandbox }) => {
  const user = new User(sandbox, NODE_26);
  await user.run(`npm install --global --prefix "${join(sandbox.directory, "node")}" npm@12.2.3`, user.home);
  expect(await user.run("npm --version")).toBe("12.2.3");
  await installFromGit(user);
});
