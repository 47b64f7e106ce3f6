import { readFileSync, statSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect } from "vitest";
import { INSTALL } from "../../support/install-page.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { blocksOf } from "./blocks-of.ts";
import { pack, run } from "./project.ts";

/**
 * Follows the Workers tutorial word for word, in an empty folder. Then continues in that folder with the guide to remote
 * calls.
 */

const TUTORIAL = "docs/start/first-object.md";
const OBJECTS = "docs/guides/objects.md";

test("the tutorial leads from an empty folder to signed-in users, and on to remote calls", {
  timeout: 600_000,
}, async ({ sandbox }) => {
  const [tools, project] = [sandbox.folder("tools"), sandbox.folder("project")];
  const elsewhere = (process.env.PATH ?? "").split(delimiter).filter((path) => !path.startsWith(CHECKOUT));
  const env = {
    // Leave out the settings that `npm run` and Vitest have taken from the checkout.
    ...Object.fromEntries(
      Object.entries(process.env).filter(
        ([name]) => !/^(VITEST|CLOUDFLARE_LOAD_|npm_config_(local_prefix|allow_scripts))/.test(name),
      ),
    ),
    PATH: [dirname(NODE), ...elsewhere].join(delimiter),
    NODE_OPTIONS: "",
    NO_COLOR: "1",
    XDG_CONFIG_HOME: sandbox.folder("config"),
    npm_config_audit: "false",
    npm_config_prefer_offline: "true",
    npm_config_update_notifier: "false",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true",
    CLOUDFLARE_CF_FETCH_ENABLED: "false",
  };
  const shell = (lines: string) => run("sh", ["-ec", lines], project, env);

  const write = (file: string, text: string) => writeFileSync(join(project, file), text);
  const [port] = await sandbox.ports(1);
  const host = `127.0.0.1:${port}`;

  /** Runs a block's curl lines after its other lines, and compares each response with the line's comment. */
  const expectResponses = (block: string, statuses: string[]) => {
    const steps = [...block.matchAll(/^(curl .*?) +# (\{.*\})(?:, with status (\d+))?$/gm)];
    expect(steps.map(([, , , status = "200"]) => status)).toEqual(statuses);
    const curls = steps.map(
      ([, curl]) => `${curl!.replace("localhost:8787", host)} -s -w ' %{http_code}\\n'`,
    );
    expect(shell([block.replace(/^curl .*$/gm, ""), ...curls].join("\n"))).toBe(
      steps.map(([, , body, status = "200"]) => `${body} ${status}\n`).join(""),
    );
  };

  const [addTools, start, asAnn, startWithChaos, stopMember, makeKey, asBob, deploy, deployed] = blocksOf(
    TUTORIAL,
    "sh",
  );
  const [firstWorker, chaosRoutes, users, usersImport, signIn, tokenScript] = blocksOf(TUTORIAL, "ts");
  const [checkTypes, plainDev] = start!.split("\n");
  /** Checks the types and starts the Worker. Resolves with a function that stops it as CTRL+C would. */
  const serve = async (dev = plainDev, ...more: string[]) => {
    shell(checkTypes!);
    const [npx, ...words] = dev!.split(" ");
    words.push("--ip", "127.0.0.1", "--port", String(port), "--inspector-port", "0", ...more);
    const running = sandbox.run("wrangler dev", npx!, words, { cwd: project, env });
    await running.line(/Ready on /, 120_000);
    return async () => {
      running.signalGroup("SIGINT");
      await running.ended();
    };
  };

  pack(tools);
  shell(INSTALL.project(tools));
  shell(addTools!);
  write("wrangler.jsonc", blocksOf(TUTORIAL, "jsonc")[0]!);
  write("tsconfig.json", blocksOf(TUTORIAL, "json")[0]!);
  // The lock guide's Worker must compile with the tutorial's settings too.
  write("src/locks.ts", blocksOf("docs/guides/locks.md", "ts").find((block) => block.includes("waitUntil"))!);
  write("src/index.ts", firstWorker!);
  let stop = await serve();
  // A GET books nothing, so the tutorial's first POST still gets the first seat.
  expect(shell(`curl -s http://${host}/14C`)).toBe('{"holder":null}');
  for (const seat of ["", "14c", "014C", "14C".repeat(5000)])
    expect(shell(`curl -s -X POST http://${host}/${seat}`)).toBe('{"code":"bad-seat"}');
  expectResponses(asAnn!, ["200", "409", "200"]);
  await stop();

  const worker = firstWorker!.replace(/async fetch.*\n/, (line) => line + chaosRoutes);
  write("src/index.ts", worker);
  stop = await serve(startWithChaos!.trim());
  expectResponses(stopMember!, ["200", "200", "200", "200"]);
  await stop();

  shell(makeKey!);
  write("src/users.ts", users!);
  write("src/index.ts", usersImport! + worker.replace('const who = "ann";', signIn!));
  write("token.ts", tokenScript!);
  stop = await serve();
  expectResponses(asBob!, ["401", "200", "200"]);
  await stop();

  // Nothing here may reach Cloudflare, so the login is left out and the deployment is a dry run.
  const [makeProductionKey, , upload] = deploy!.split("\n");
  shell(makeProductionKey!);
  for (const file of [".dev.vars", ".production.vars"].map((name) => join(project, name))) {
    expect(readFileSync(file, "utf8")).toMatch(/^SIGNING_KEY=[0-9a-f]{64}$/);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  }
  expect(shell(`${upload} --dry-run`)).toContain("env.SHOWS (Show)");

  const tokenOf = (user: string, keyFile = ".dev.vars") =>
    shell(`node --env-file=${keyFile} token.ts ${user}`).trim();
  const [ann, bob, otherKey] = [tokenOf("ann"), tokenOf("bob"), tokenOf("ann", ".production.vars")];
  const statusOf = (path: string, token: string, body = "") =>
    shell(
      `curl -s -o /dev/null -w '%{http_code}' http://${host}${path} -H 'authorization: Bearer ${token}' -d '${body}'`,
    );

  write("endless-token.ts", tokenScript!.replace('.setExpirationTime("1h")', ""));
  const endless = shell("node --env-file=.production.vars endless-token.ts ann").trim();

  // A local Worker with the production key and no data stands in for the deployed one.
  stop = await serve(
    plainDev,
    "--env-file",
    ".production.vars",
    "--persist-to",
    sandbox.folder("production"),
  );
  expect([ann, endless].map((token) => statusOf("/14C", token))).toEqual(["401", "401"]);
  expectResponses(deployed!.replace("URL", host), ["200"]);
  // Without RAFT_CHAOS, the line of step 5 lets nobody stop a member or reach the group's other routes.
  for (const id of "ABC") expect(statusOf(`/g/friday/${id}/chaos/stop`, "")).toBe("404");
  expect(shell(`curl -s -X DELETE http://${host}/g/friday/A/chaos/stop`)).toContain("unknown-route");
  for (const path of ["/g/friday", "/g/friday?/g/friday/A/chaos/stop", "/g/friday/A/chaos/stop/../../.."])
    expect(shell(`curl -s --path-as-is -X DELETE 'http://${host}${path}'`)).toBe('{"code":"bad-seat"}');
  expect(statusOf("/14C", otherKey)).toBe("409");
  await stop();

  const [show, remoteWorker, caller] = blocksOf(OBJECTS, "ts", "Remote calls");
  shell(/`(npm install .*?)`/.exec(readFileSync(join(CHECKOUT, OBJECTS), "utf8"))![1]!);
  write("src/show.ts", show!);
  write("src/index.ts", remoteWorker!);
  write("src/call.ts", caller!.replace("localhost:8787", host).replace("TOKEN", ann));
  await serve();
  await sandbox.run("caller", NODE, ["src/call.ts"], { cwd: project, env }).line(/^ann$/, 60_000);
  expectResponses(blocksOf(OBJECTS, "sh", "Remote calls")[0]!, ["200"]);

  const bookWith = (token: string) =>
    statusOf("/g/friday/v1/object/book", token, '{"seat":"4A","who":"ann"}');
  expect([bob, otherKey, "ann", ann].map(bookWith)).toEqual(["403", "403", "403", "200"]);
  expect(statusOf("/g/friday/command", ann)).toBe("403");
});
