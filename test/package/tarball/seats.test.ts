import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";
import { blocksOf } from "./blocks-of.ts";
import { pack, run } from "./project.ts";

/** Runs examples/seats and the guides to groups as a new user would: outside the checkout, with the example's own tools. */

const TUTORIAL = "docs/start/first-object.md";
const [firstWorker] = blocksOf(TUTORIAL, "ts") as [string];
const [settings] = blocksOf(TUTORIAL, "jsonc") as [string];
const GROUPS = "docs/guides/groups.md";
const [storesWorker, onNode] = blocksOf(GROUPS, "ts") as [string, string];
const TOKEN = "the-admins-token";

const home = mkdtempSync(join(tmpdir(), "raft-lite-seats-"));
const project = join(home, "seats");
const elsewhere = (process.env.PATH ?? "").split(delimiter).filter((path) => !path.startsWith(CHECKOUT));
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("VITEST"))),
  PATH: [join(project, "node_modules/.bin"), dirname(NODE), ...elsewhere].join(delimiter),
  NODE_OPTIONS: "",
  NO_COLOR: "1",
  XDG_CONFIG_HOME: join(home, "config"),
  WRANGLER_SEND_METRICS: "false",
  WRANGLER_HIDE_BANNER: "true",
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
};
const shell = (line: string, cwd = project) => run("sh", ["-ec", line], cwd, env);

beforeAll(() => {
  cpSync(join(CHECKOUT, "examples/seats"), project, { recursive: true });
  cpSync(join(project, ".dev.vars.example"), join(project, ".dev.vars"));
  pack(project);
  shell("npm install --no-audit --no-fund --prefer-offline");
  writeFileSync(join(project, "token"), TOKEN);
});

afterAll(() => rmSync(home, { recursive: true, force: true }));

/** Starts `wrangler dev`. Resolves with a function that stops it as CTRL+C would. */
async function wranglerDev(sandbox: Sandbox, cwd: string, port: number): Promise<() => Promise<void>> {
  const words = ["dev", "--ip", "127.0.0.1", "--port", String(port), "--inspector-port", "0"];
  words.push("--persist-to", sandbox.folder("state"), "--var", `ADMIN_TOKEN:${TOKEN}`);
  const running = sandbox.run("wrangler dev", "wrangler", words, { cwd, env });
  await running.line(/Ready on /, 60_000);
  return async () => {
    running.signalGroup("SIGINT");
    await running.ended();
  };
}

/** Signs in and books a seat with curl, in the steps of the example's README. Returns the response's body. */
function bookAs(url: string, who: string, seat: string): string {
  shell(`curl -fs -c cookies ${url}/sign-in -d 'name=${who}&password=${who}-password'`);
  const { token } = JSON.parse(shell(`curl -fs -b cookies -X POST ${url}/token`));
  return shell(`curl -s ${url}/shows/friday -H 'authorization: Bearer ${token}' -d '{"seat":"${seat}"}'`);
}

/** The source files that a page or one of its sections prints, by the names in their first lines. */
function filesOf(page: string, heading?: string): Record<string, string> {
  return Object.fromEntries(
    blocksOf(page, "ts", heading).flatMap((block) => {
      const name = /^\/\/ (\S+)\n/.exec(block)?.[1];
      return name === undefined ? [] : [[name, block] as const];
    }),
  );
}

/** Writes one of the guide's Workers into a project folder, and type-checks it against the output of `wrangler types`. */
function guideProject(name: string, files: Record<string, string>, config: string): string {
  const folder = join(project, name);
  for (const [file, source] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), source);
  }
  writeFileSync(join(folder, "wrangler.jsonc"), config);
  writeFileSync(
    join(folder, "tsconfig.json"),
    JSON.stringify({ extends: "../tsconfig.json", include: ["**/*.ts"] }),
  );
  shell("wrangler types && tsc", folder);
  return folder;
}

test("the example pins the tools that the repository is tested with", () => {
  const [example, own] = [project, CHECKOUT].map(
    (folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8")).devDependencies,
  );
  expect(own).toMatchObject(example);
});

test("the seats example type-checks, passes its tests and can be bundled", () => {
  shell("npm run check");
  expect(shell("npm test")).toMatch(/Tests +11 passed/);
  expect(shell("wrangler deploy --dry-run")).toMatch(/env\.SHOWS \(Show\)/);
});

test("bookings made in the seats example under `wrangler dev` can be backed up and restored on Node", async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(1);
  const url = `http://127.0.0.1:${port}`;
  const stop = await wranglerDev(sandbox, project, port!);
  expect(bookAs(url, "ann", "1A")).toBe('{"booked":1}');
  expect(() => shell(`raft-lite backup friday.backup --url ${url}/g/friday`)).toThrow("Permission denied");
  expect(() => shell(`raft-lite status ${url}/g/friday`)).toThrow("Permission denied");
  expect(shell(`raft-lite status ${url}/g/friday --token-file token`)).toMatch(/^A +Leader/m);
  shell(`raft-lite backup friday.backup --url ${url}/g/friday --token-file token`);
  await stop();

  shell("raft-lite restore friday.backup --id A --data-dir friday");
  writeFileSync(join(project, "on-node.ts"), onNode);
  expect(shell("node on-node.ts")).toBe("ann\n");
});

test("the seats example backs up, restores and undoes under `wrangler dev`", async ({ sandbox }) => {
  const [port] = await sandbox.ports(1);
  const url = `http://127.0.0.1:${port}`;
  const stop = await wranglerDev(sandbox, project, port!);
  const ask = (words: string, token = TOKEN) =>
    JSON.parse(shell(`curl -s -H 'authorization: Bearer ${token}' ${url}/shows/friday${words}`));
  bookAs(url, "ann", "1A");
  const { key } = await until("the first backup", () => ask("/backups")[0]);
  const before = new Date().toISOString();
  bookAs(url, "bob", "1B");
  expect(ask("/backups -X POST").key).toMatch(/^friday\//);
  expect(ask(`/restore -d before=${before}`, "a-guess")).toEqual({ detail: "only for the admin" });
  const { from, undo } = ask(`/restore -d before=${before}`);
  expect([from, ask("")]).toEqual([key, { "1A": "booked" }]);
  ask(`/restore -d key=${undo}`);
  expect(ask("")).toEqual({ "1A": "booked", "1B": "booked" });
  await stop();
});

test.skipIf(CHROMIUM === null)(
  "two users sign in and see each other's seats as taken, also after a restart",
  async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const url = `http://127.0.0.1:${port}`;
    const [stop, browser] = await Promise.all([wranglerDev(sandbox, project, port!), openBrowser(sandbox)]);
    const [ann, bob] = [await browser.newPage(), await browser.newPage()];
    await bob.clock.install();
    for (const [name, tab] of Object.entries({ ann, bob })) {
      await tab.goto(url);
      await tab.getByLabel("Name").fill(name);
      await tab.getByLabel("Password").fill(`${name}-password`);
      await tab.getByRole("button", { name: "Sign in" }).click();
      await tab.getByText(`Signed in as ${name}`).waitFor();
      await tab.getByText("Live").waitFor();
    }
    await ann.getByRole("button", { name: "2C" }).click();
    await ann.getByText("2C is held").waitFor();
    await bob.locator(".held:disabled", { hasText: /^2C$/ }).waitFor();
    await ann.getByRole("button", { name: "2C yours" }).click();
    await ann.getByText("2C is yours.").waitFor();
    await bob.locator(".booked:disabled", { hasText: /^2C$/ }).waitFor();

    // Pause the timers in Bob's tab, so that its WebSocket has not reconnected when the next booking is made.
    await bob.clock.pauseAt(Date.now() + 30_000);
    await stop();
    await bob.getByText("Reconnecting").waitFor();
    await wranglerDev(sandbox, project, port!);
    bookAs(url, "bob", "4F");
    await until("bob has reconnected", async () => {
      await bob.clock.runFor(1000);
      return await bob.getByRole("button", { name: "4F yours" }).isVisible();
    });
    await bob.getByText("Live").waitFor();
  },
);

test("the tutorial's first Worker accepts a booking, and the seats example then migrates that Worker's data", async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(1);
  const url = `http://127.0.0.1:${port}`;
  // Use the example's Worker name, because the name decides which Durable Objects a Worker gets.
  const config = settings.replace('"name": "shows"', '"name": "seats"');
  const stopFirst = await wranglerDev(
    sandbox,
    guideProject("first", { "src/index.ts": firstWorker }, config),
    port!,
  );
  expect(shell(`curl -s -X POST ${url}/2A ${url}/2B`)).toBe('{"booked":1}{"booked":2}');
  await stopFirst();

  const stop = await wranglerDev(sandbox, project, port!);
  expect(Object.values(JSON.parse(shell(`curl -s ${url}/shows/friday`)))).toEqual(["booked", "booked"]);
  expect(bookAs(url, "bob", "1A")).toBe('{"booked":3}');
  await stop();
});

describe("the `defineObject` guide", () => {
  /** The code blocks about objects, keyed by the file name in each block's first line. */
  const { "src/presence.ts": presence, ...files } = {
    ...filesOf("docs/guides/objects.md"),
    ...filesOf(GROUPS, "Presence"),
    ...filesOf("docs/guides/embedding.md"),
    ...filesOf("docs/guides/state-machines.md"),
  };
  let folder: string;

  beforeAll(() => {
    folder = guideProject("objects", files, settings);
    const config = readFileSync(join(project, "vitest.config.ts"), "utf8");
    writeFileSync(join(folder, "vitest.config.ts"), config.replace("wrangler.toml", "wrangler.jsonc"));
  });

  // Delete the folder, because the example's test run would otherwise pick up the guide's tests.
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test("the example test of an alarm in the `defineObject` guide passes", () => {
    expect(shell("vitest run show.test", folder)).toMatch(/Tests +1 passed/);
  });

  test("the backup guide's code compiles with its bucket", () => {
    const config = { ...JSON.parse(settings), ...JSON.parse(`{${blocksOf(GROUPS, "json")[0]}}`) };
    const { "src/show.ts": show, "src/index.ts": index } = files;
    const sources = { "src/show.ts": show!, "src/index.ts": index!, ...filesOf(GROUPS, "Backups") };
    const site = guideProject("backups", sources, JSON.stringify(config));
    onTestFinished(() => rmSync(site, { recursive: true, force: true }));
    expect(shell("wrangler deploy --dry-run", site)).toMatch(/env\.COPIES \(show-copies\)/);
  });

  test("the guide's door tells its group who is there", async ({ sandbox }) => {
    const config = JSON.parse(settings);
    const storage = config.exports.Show;
    config.exports = { Room: storage, Door: storage };
    config.durable_objects.bindings = [
      { name: "ROOMS", class_name: "Room" },
      { name: "DOORS", class_name: "Door" },
    ];
    const index = `import { env } from "cloudflare:workers";
      import { rooms } from "./presence.ts";
      export { Door, Room } from "./presence.ts";
      export default {
        fetch: async (request: Request) =>
          request.headers.has("upgrade")
            ? env.DOORS.getByName("lobby").fetch(request)
            : Response.json(await rooms.getByName("lobby").present()),
      };`;
    const sources = { "src/index.ts": index, "src/presence.ts": presence! };
    const site = guideProject("presence", sources, JSON.stringify(config));
    onTestFinished(() => rmSync(site, { recursive: true, force: true }));
    const [port] = await sandbox.ports(1);
    const stop = await wranglerDev(sandbox, site, port!);
    const isPresent = async (...names: string[]) =>
      (await (await fetch(`http://127.0.0.1:${port}/`)).text()) === JSON.stringify(names);
    const [ann, bob] = ["ann", "bob"].map((who) => new WebSocket(`ws://127.0.0.1:${port}/?who=${who}`));
    await until("both are there", () => isPresent("ann", "bob"));
    ann!.close();
    await until("ann has left", () => isPresent("bob"));
    bob!.close();
    await until("the room is empty", () => isPresent());
    await stop();
  });

  test("the example Worker in the `defineObject` guide reports a seat reservation over its WebSocket", async ({
    sandbox,
  }) => {
    const [port] = await sandbox.ports(1);
    const stop = await wranglerDev(sandbox, folder, port!);
    const socket = new WebSocket(`ws://127.0.0.1:${port}/`);
    const messages: unknown[] = [];
    socket.addEventListener("message", ({ data }) => messages.push(data));
    await until("the first value", () => messages.length === 1);
    expect(shell(`curl -s http://127.0.0.1:${port}/ -d 1A`)).toBe('["1A"]');
    expect(shell(`curl -s -w ' %{http_code}' http://127.0.0.1:${port}/ -d 1A`)).toBe('{"code":"taken"} 409');
    await until("the second value", () => messages.length === 2);
    socket.send("ping");
    await until("the pong", () => messages.length === 3);
    expect(messages).toEqual(['{"value":[]}', '{"value":["1A"]}', "pong"]);
    socket.close();
    await stop();
  });

  test("the example job in the `defineObject` guide is retried with the same idempotency key until it succeeds", async ({
    sandbox,
  }) => {
    const [port] = await sandbox.ports(1);
    const keys: unknown[] = [];
    const server = createServer(({ headers }, response) => {
      response.writeHead(keys.push(headers["idempotency-key"]) === 1 ? 500 : 200).end();
    }).listen(port!, "127.0.0.1");
    sandbox.atEnd(() => void server.close().closeAllConnections());
    const ending = `
      while ((await node.read(({ state }) => state.waiting.size)) > 0) await new Promise((go) => setTimeout(go, 50));
      await node.stop();
      console.log("finished");`;
    writeFileSync(join(folder, "jobs.ts"), files["jobs.ts"]!.replace(":3000", `:${port}`) + ending);
    await sandbox.run("jobs", "node", ["jobs.ts"], { cwd: folder, env }).line(/finished/, 30_000);
    expect(keys).toEqual([expect.any(String), keys[0]]);
  });

  test("migration, rollback and conversion work as the `defineObject` guide describes", () => {
    writeFileSync(
      join(folder, "years.ts"),
      `import { startNode } from "raft-lite/node-host";
       import { counter, released } from "./src/counter.ts";
       import { show as v1 } from "./src/show.ts";
       import { show as v2 } from "./src/show-v2.ts";
       async function ask(dataDir, program, request) {
         await using node = await startNode({ id: "A", dataDir, stateMachine: program.create(), log() {} });
         const answer = typeof request === "function" ? node.read(request) : node.execute(request).then(({ result }) => result);
         return await answer.catch(({ code }) => code);
       }
       await ask("show", v1, v1.commands.hold("1A"));
       await ask("counter", released, released.commands.add(0.5));
       console.log(JSON.stringify({
         migrated: await ask("show", v2, v2.reads.holder("1A")),
         rolledBack: await ask("show", v1, v1.reads.held()),
         stored: await ask("show", v2, v2.commands.hold({ seat: "1B", who: "ann" })),
         oldCaller: await ask("show", v2, v1.commands.hold("1C")),
         oldCallerRefused: await ask("show", v2, v1.commands.hold("1B")),
         expired: await ask("show", v2, v1.commands.expire()),
         oldReader: await ask("show", v2, v1.reads.held()),
         rolledBackLate: await ask("show", v1, v1.reads.held()),
         withoutLegacy: await ask("counter", v1, v1.reads.held()),
         converted: await ask("counter", counter, counter.commands.add(0.9)),
       }));`,
    );
    expect(JSON.parse(shell("node years.ts", folder))).toEqual({
      migrated: "unknown",
      rolledBack: ["1A"],
      oldCallerRefused: "taken",
      oldReader: ["1A", "1B", "1C"],
      rolledBackLate: "program-too-old",
      withoutLegacy: "legacy-missing",
      converted: 1.5,
    });
  });
});

test("the guide's key-value group can be moved from a Worker to Node", async ({ sandbox }) => {
  const [port, nodePort] = await sandbox.ports(2);
  const config = settings.replace('"SHOWS"', '"RAFT_GROUPS"').replaceAll("Show", "Store");
  const stop = await wranglerDev(
    sandbox,
    guideProject("stores", { "src/index.ts": storesWorker }, config),
    port!,
  );
  const group = `http://127.0.0.1:${port}/g/acme`;
  shell(`raft-lite command "SET x=5" --url ${group}`);
  expect(shell(`raft-lite backup acme.backup --url ${group}`)).toContain("1 key");
  await stop();

  const node = `http://127.0.0.1:${nodePort}`;
  shell(`raft-lite restore acme.backup --id A --data-dir acme --advertise ${node}`);
  const words = ["node", "--id", "A", "--data-dir", "acme", "--port", String(nodePort)];
  sandbox.run("node", "raft-lite", words, { cwd: project, env });
  await until("the node is healthy", async () => (await fetch(`${node}/health`)).ok);
  expect(shell(`raft-lite command "CAS x 5 6" --url ${node}`)).toMatch(/^(OK|true)\n/);
  expect(await (await fetch(`${node}/v1/kv/x?raw`)).text()).toBe("6");
});
