import { join } from "node:path";
import { expect } from "vitest";
import { INSTALL } from "../../support/install-page.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { NODE_26, OLDEST_NODE } from "../../support/stock-node.ts";
import { LIMIT_MS, serves, User } from "./user.ts";

test.for([OLDEST_NODE, NODE_26])(
  "under Node %s with its own npm, a user can clone, start, develop, and install the package or a git URL",
  async (version, { sandbox }) => {
    const user = new User(sandbox, version);
    const [port, , , devPort] = (await sandbox.ports(4)) as [number, number, number, number];
    await user.run("git init -q && git add . && git -c user.name=a -c user.email=a@b.invalid commit -qm all");

    const folder = join(user.home, "my work");
    const checkout = join(folder, "raft-lite");
    await user.run('mkdir "my work" project', user.home);
    await user.run(INSTALL.checkout(user.checkout), folder);
    user.start(`npm start -- --port ${port}`, checkout);
    await serves(port);

    const dev = user.start(`npm run dev -- --port ${devPort}`, checkout);
    await serves(devPort);
    dev.signalGroup("SIGINT");

    await user.run(INSTALL.pack, checkout);
    const project = join(user.home, "project");
    expect(await user.run(INSTALL.project(checkout), project)).not.toMatch(/prepare|install scripts/);

    const app = join(user.home, "app");
    await user.run(
      'git clone -q --bare "raft lite" source && mkdir app && cd app && npm init --yes',
      user.home,
    );
    await user.run(INSTALL.fromGit(join(user.home, "source")), app);
    const program = `import { createClient } from "raft-lite/client/node";
      const client = createClient({ nodes: ["http://127.0.0.1:${port}"] });
      console.log((await client.get("x")).text());`;
    for (const cwd of [project, app])
      expect(await user.run(`node --input-type=module --eval '${program}'`, cwd)).toBe("5");

    const command = user.start(
      `npx --loglevel=error raft-lite kv get x --url 127.0.0.1:${port} && echo`,
      app,
    );
    await command.ended(LIMIT_MS);
    expect(command.lines).toEqual(["5"]);
  },
);
