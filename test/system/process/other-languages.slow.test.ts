import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Client } from "../../../shared/client/client.ts";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { findTool } from "../../support/process/find-tool.ts";
import type { Running } from "../../support/process/running.ts";
import { NODE, PROGRAM, Sandbox } from "../../support/process/sandbox.ts";
import { until } from "../../support/until.ts";

const GUIDE = "docs/guides/other-languages.md";
const [HELPER, SWAP, WATCH, LOCK] = blocksOf(GUIDE, "python") as [string, string, string, string];
const PYTHON = findTool(IS_WINDOWS ? "python.exe" : "python3");
const WORKING = /^working with token \d+$/;
/** The TTL of the guide's lock, in the lines that its holder prints once a second. */
const LINES_PER_TTL = 10;

/** Real TTLs take long, so the tests wait at the same time. Those that harm no node share one. */
const sandbox = new Sandbox();
let url: string;
let client: Client;

beforeAll(async () => {
  const cluster = await sandbox.cluster("A");
  cluster.start();
  ({ url } = await cluster.leader());
  client = new Client({ nodes: [url] });
});
afterAll(() => sandbox.dispose());

/** Replaces the guide's three addresses with `urls`. The last URL stands in for any that are missing. */
function withNodes(code: string, urls: readonly string[]): string {
  return code.replace(/127\.0\.0\.1:800(\d)/g, (_, at) => new URL(urls[at] ?? urls.at(-1)!).host);
}

/** Runs an example with the proxy variable set to a port on which nothing listens. */
async function python(code: string, urls = [url]): Promise<Running> {
  const [port] = await sandbox.ports(1);
  const env = { ...process.env, http_proxy: `http://127.0.0.1:${port}`, no_proxy: "", NO_PROXY: "" };
  return sandbox.run("python", PYTHON!, ["-u", "-X", "utf8", "-c", withNodes(HELPER, urls) + code], { env });
}

function contender(key: string, urls = [url]): Promise<Running> {
  return python(LOCK.replace("locks/report", key), urls);
}

async function tokenOf(holder: Running): Promise<number> {
  await until("the contender works or fails", () => holder.lines.length > 0, 90_000);
  expect(holder.lines[0], holder.transcript()).toMatch(WORKING);
  return Number(holder.lines[0]!.split(" ").at(-1));
}

async function worksBeyondTtl(holder: Running): Promise<void> {
  const wanted = holder.count(WORKING) + LINES_PER_TTL + 2;
  await until("the holder outlasts its TTL", () => holder.count(WORKING) >= wanted || holder.ending);
  expect(holder.ending, holder.transcript()).toBeNull();
}

async function forward(request: IncomingMessage, body?: string): Promise<Response> {
  const key = request.headers["idempotency-key"] as string | undefined;
  return await fetch(url + request.url, {
    method: request.method!,
    headers: key === undefined ? {} : { "idempotency-key": key },
    body: (body ?? (await text(request))) || null,
  });
}

async function sessionsOf(node: string): Promise<string[]> {
  const sessions = (await (await fetch(`${node}/v1/session/list`)).json()) as { ID: string }[];
  return sessions.map(({ ID }) => ID);
}

describe.skipIf(PYTHON === null).concurrent("the guide's Python examples", { timeout: 150_000 }, () => {
  test("swap a value once, and watch it change, disappear and return", async () => {
    const program = await python(SWAP + WATCH.replace(/^ +break .*/m, ""));
    await program.line("blue");
    await client.put("color", "grün");
    await program.line("grün");
    await client.delete("color");
    await program.line("None");
    await client.put("color", "red");
    await program.line("red");
    expect(program.lines).toEqual(["true", "false", "blue", "grün", "None", "red"]);
  });

  test.skipIf(IS_WINDOWS)("run as one file with a token, and release the lock on SIGTERM", async () => {
    const token = "a".repeat(32);
    const node = await startNode({
      id: "A",
      host: "127.0.0.1",
      port: 0,
      dataDir: sandbox.folder("token"),
      token,
    });
    sandbox.atEnd(() => node[Symbol.asyncDispose]());
    const code = withNodes(HELPER, [node.url]) + SWAP + WATCH + LOCK;
    const program = sandbox.run("python", PYTHON!, ["-uc", code], {
      env: { ...process.env, RAFT_TOKEN: token },
    });
    await program.line(WORKING);
    program.signal("SIGTERM");
    expect(await program.ended()).toMatchObject({ code: 143 });
    expect(await new Client({ nodes: [node.url], token }).get("locks/report")).toMatchObject({
      session: null,
    });
  });

  test("a short TTL works, and an invalid one raises an error", async () => {
    await worksBeyondTtl(await python(LOCK.replace('"locks/report"', '"short", ttl=5')));
    const program = await python(LOCK.replace('"locks/report"', '"long", ttl=10**6'));
    await program.ended();
    expect(program.stderr).toMatch(/RuntimeError: .*TTL/);
  });

  test("a waiter takes over from a crashed holder, although a node is dead and its own session has ended", async () => {
    const cluster = await sandbox.cluster("ABC", [], sandbox.folder("crash"));
    cluster.start();
    const leader = await cluster.leader();
    const urls = [leader, ...cluster.others(leader)].map((node) => node.url);
    const holder = await contender("crash", urls);
    const token = await tokenOf(holder);
    const known = await sessionsOf(leader.url);
    const newSession = () =>
      until("a new session", async () => (await sessionsOf(urls[1]!)).find((id) => !known.includes(id)));
    const waiter = await contender("crash", urls);
    const ended = await newSession();
    known.push(ended);
    await fetch(`${leader.url}/v1/session/destroy/${ended}`, { method: "PUT" });
    const replacement = await newSession();

    await leader.kill();
    await worksBeyondTtl(holder);
    expect(waiter.lines).toEqual([]);
    await holder.kill();
    expect(await tokenOf(waiter)).toBeGreaterThan(token);
    // The wait was longer than a session lasts without renewal.
    expect(await sessionsOf(urls[1]!)).toEqual([replacement]);
    await waiter.kill();
  });

  test.skipIf(IS_WINDOWS)("a holder outlasts a frozen leader, and stops without a quorum", async () => {
    const cluster = await sandbox.cluster("ABC", [], sandbox.folder("frozen"));
    cluster.start();
    const leader = await cluster.leader();
    const followers = cluster.others(leader);
    const urls = [leader, ...followers].map((node) => node.url);
    const holder = await contender("frozen", urls);
    await tokenOf(holder);
    leader.process.signal("SIGSTOP");
    await worksBeyondTtl(holder);

    await followers[0]!.kill();
    const before = holder.count(WORKING);
    expect(await holder.ended(), holder.transcript()).toMatchObject({ code: 0 });
    expect(holder.count(WORKING) - before).toBeLessThanOrEqual(LINES_PER_TTL + 1);
    await followers[1]!.kill();
  });

  test("a waiter gets the lock and its token after the response to its acquire is lost", async () => {
    let lostToken = 0;
    await using proxy = createServer(async (request, response) => {
      const reply = await forward(request);
      const body = await reply.text();
      lostToken = Number(reply.headers.get("raft-lock-token"));
      if (lostToken > 0) response.destroy();
      else response.writeHead(reply.status).end(body);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const lossy = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const holder = await contender("lossy", [lossy, url]);
    expect(await tokenOf(holder)).toBeGreaterThanOrEqual(lostToken);
    expect(lostToken).toBeGreaterThan(0);
    await holder.kill();
  });

  test("a write that a slow node executes late does not overwrite a newer one", async () => {
    let late: (() => Promise<Response>) | undefined;
    await using slow = createServer(async (request, response) => {
      const body = await text(request);
      late = () => forward(request, body);
      response.destroy();
    });
    await once(slow.listen(0, "127.0.0.1"), "listening");
    const urls = [`http://127.0.0.1:${(slow.address() as AddressInfo).port}`, url];
    const program = await python('for state in ("pending", "paid"): call("PUT", "kv/order", state)', urls);
    expect(await program.ended(), program.transcript()).toMatchObject({ code: 0 });
    expect(await (await late!()).text()).toBe("true");
    expect((await client.get("order"))?.text()).toBe("paid");
  });

  test("a lock refuses a key that holds data", async () => {
    await client.put("record", "data");
    const program = await contender("record");
    await program.ended();
    expect(program.stderr).toContain("record holds data");
    expect((await client.get("record"))?.text()).toBe("data");
  });

  test("a lock keeps data that is written just after it has read the key", async () => {
    await using proxy = createServer(async (request, response) => {
      const reply = await forward(request);
      if (request.method === "GET") await client.put("late", "data", { cas: 0 });
      response.writeHead(reply.status, { "raft-code": reply.headers.get("raft-code") ?? "" });
      response.end(await reply.text());
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const program = await contender("late", [`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`]);
    await program.ended();
    expect(program.stderr).toContain("late holds data");
    expect((await client.get("late"))?.text()).toBe("data");
  });

  test("a holder stops when its session is destroyed or its key is deleted", async () => {
    const holders = [await contender("destroyed"), await contender("deleted")];
    for (const holder of holders) await tokenOf(holder);
    const { session } = (await client.get("destroyed"))!;
    await fetch(`${url}/v1/session/destroy/${session}`, { method: "PUT" });
    await client.delete("deleted");
    for (const holder of holders) expect(await holder.ended()).toMatchObject({ code: 0 });
  });

  test("the lock and the TypeScript client's lock exclude each other", async () => {
    const first = await client.lock("shared");
    const threeSteps = LOCK.replace("locks/report", "shared").replace("while held():", "for _ in range(3):");
    const holder = await python(`import sys; print("started", end="", file=sys.stderr)\n${threeSteps}`);
    await until("Python starts", () => holder.stderr !== "");
    // Leave time for two attempts to acquire the lock.
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    expect(holder.lines).toEqual([]);
    await first.release();
    const token = await tokenOf(holder);
    expect(token).toBeGreaterThan(first.token);
    // The timeout is shorter than the lock-delay, so Python must have released the lock.
    await using next = await client.lock("shared", { timeoutMs: 14_000 });
    expect(holder.count(WORKING)).toBe(3);
    expect(next.token).toBeGreaterThan(token);
  });
});

test.skipIf(IS_WINDOWS || findTool("curl") === null).concurrent("the guide's shell commands", async () => {
  const [commands] = blocksOf(GUIDE, "sh");
  const script = withNodes(commands!, [url]).replace(/^npx raft-lite/m, `"${NODE}" "${PROGRAM}"`);
  const shell = sandbox.run("shell", "sh", ["-ec", script]);
  expect(await shell.ended(), shell.transcript()).toMatchObject({ code: 0 });
  expect(shell.stdout).toMatch(/^created\n\{.*"Key":"owner".*\}\n\d+\n$/);
});
