import { afterAll, beforeAll, expect, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Client } from "../../../shared/client/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { Sandbox } from "../../support/process/sandbox-test.ts";

/** `raft-lite locks release`, and the messages that lead to it. The tests share one node. */
const sandbox = new Sandbox();
let url: string;
let client: Client;

beforeAll(async () => {
  const node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A") });
  sandbox.atEnd(() => node[Symbol.asyncDispose]());
  url = node.url;
  client = new Client({ nodes: [url] });
});
afterAll(() => sandbox.dispose());

const run = (...words: string[]) => runRaftLite(sandbox, url, words);
const release = (...words: string[]) => run("locks", "release", ...words);
const said = (code: number, text: string) => ({ code, stdout: "", stderr: expect.stringContaining(text) });

/** Locks `keys` with a new session that is never renewed. */
async function hold(terms: object, ...keys: string[]): Promise<string> {
  const reply = await fetch(`${url}/v1/session/create`, { method: "PUT", body: JSON.stringify(terms) });
  const { ID: session } = (await reply.json()) as { ID: string };
  expect((await client.txn(keys.map((key) => ({ verb: "lock", key, value: "", session })))).ok).toBe(true);
  return session;
}

test("`lock` and `locks` say how to free the lock of a killed holder, also after its key was deleted", async () => {
  const words = ["lock", "deploy", "--url", url, "--ttl", "1h", "--holder", "ci"];
  const holder = sandbox.raftLite("holder", [...words, "--", "sh", "-c", "echo holds; exec sleep 100"]);
  await holder.line("holds");
  holder.signal("SIGKILL");
  const { session } = (await client.get("deploy"))!;
  await client.delete("deploy");

  expect((await run("locks")).stderr).toMatch(/ locks release NAME --session SESSION\n$/);
  expect((await run("locks", "--json")).stderr).toBe("");
  for (const flag of ["--try", "--timeout=5s"])
    expect(await run("lock", "deploy", flag, "--", "true")).toMatchObject(
      said(75, ` locks release deploy --session ${session}\n`),
    );
  const waiter = sandbox.raftLite("waiter", ["lock", "deploy", "--url", url, "--", "true"]);
  expect(await waiter.line(/waiting for lock "deploy", held by "ci"/)).toContain(
    `locks release deploy --session ${session} --url ${url}`,
  );
  waiter.signal("SIGTERM");

  const refused = await release("deploy");
  expect(refused).toMatchObject(said(1, "lock-delay of 60 s is shorter than its TTL of 60 min"));
  expect(refused.stderr).toContain(`--session ${session} --force`);
  expect(await release("deploy", "--force")).toMatchObject(said(0, "after its lock-delay of 60 s"));
  expect(await release("deploy")).toMatchObject(said(3, "its lock-delay is still in effect"));
  expect((await run("locks")).stderr).toBe("");
});

test("`locks release` ends a client's session without --force, and the waiter then gets the lock", async () => {
  const held = await client.lock("queue", { holder: "first" });
  const next = client.lock("queue");
  expect(await release("queue")).toMatchObject(said(0, `ended "first" (session ${held.session})`));
  await (await next).release();
  expect(held.lost.aborted).toBe(true);
});

test("`locks` shows a registration, and `locks release` needs no --force for it; a living process registers again", async () => {
  await using me = await client.register("services/1", "up");
  const { session } = (await client.get("services/1"))!;
  expect((await run("locks")).stdout).toContain("services/1");
  expect(await release("services/1")).toMatchObject(said(0, `ended "registration" (session ${session})`));
  await expect.poll(async () => (await client.get("services/1"))?.text(), { timeout: 30_000 }).toBe("up");
  expect(me.ended.aborted).toBe(false);
});

test("`locks release` warns of a session without a TTL", async () => {
  const session = await hold({ LockDelay: "0s" }, "-endless");
  expect((await run("lock", "--try", "--", "-endless", "true")).stderr).toContain(
    `locks release --session ${session} -- -endless`,
  );
  const ended = await release("--", "-endless");
  expect(ended).toMatchObject(said(0, "is free now because its lock-delay is 0 ms"));
  expect(ended.stderr).toContain("no TTL");
});
