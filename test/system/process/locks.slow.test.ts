import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import { CHECKOUT, NODE, Sandbox } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Real TTLs take long, so all tests share a node and wait at the same time. */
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

/** A lock holder that is paused at the worst moment: between checking its lock and writing. */
const HOLDER = `
  import { createClient } from ${JSON.stringify(`${CHECKOUT}/exports/client.ts`)};
  const [node, resource] = process.argv.slice(1);
  await using lock = await createClient({ nodes: [node] }).lock("fenced", { lockDelayMs: 0 });
  const write = async () => (await fetch(resource + lock.token)).status;
  console.log("write " + await write());
  lock.lost.throwIfAborted();
  process.kill(process.pid, "SIGSTOP");
  console.log("lost " + lock.lost.aborted);
  console.log("write " + await write());`;

/** A program that waits for the lock. Another waiter is queued at its last release, so its client briefly keeps the session. */
const WAITER = `
  import { createClient } from ${JSON.stringify(`${CHECKOUT}/exports/client.ts`)};
  await using lock = await createClient({ nodes: [process.argv[1]] }).lock("queue", { holder: "in the queue" });
  console.log(lock.token);`;

describe.skipIf(process.platform !== "linux").concurrent("locks of real processes", () => {
  test("a lock holder that is paused beyond its TTL has its fencing token rejected", async () => {
    let highest = 0;
    await using server = createServer((request, response) => {
      const token = Number(request.url!.slice(1));
      highest = Math.max(highest, token);
      response.writeHead(token < highest ? 409 : 204, { connection: "close" }).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const resource = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    const holder = sandbox.run("holder", NODE, ["--input-type=module", "-e", HOLDER, url, resource]);
    await holder.line("write 204");
    await using lock = await client.lock("fenced");
    expect((await fetch(resource + lock.token)).status).toBe(204);
    holder.signal("SIGCONT");
    expect(await holder.ended()).toMatchObject({ code: 0 });
    expect(holder.stdout).toBe("write 204\nlost true\nwrite 409\n");
    expect(await client.get("fenced")).toMatchObject({ session: lock.session });
  });

  test.each(["SIGSTOP", "SIGKILL"] as const)(
    "after %s to `raft-lite lock`, the child command ends before the lock is released",
    async (signal) => {
      const { running, pids } = await stubborn(signal);
      running.signal(signal);
      await until("the command has ended", () => !pids.some(isAlive));
      expect(await client.tryLock(signal)).toBeNull();
      running.signal("SIGCONT");
      expect(await running.ended()).toMatchObject(signal === "SIGSTOP" ? { code: 76 } : { signal });
    },
  );

  test("`raft-lite lock --ttl 2s` keeps its lock, and after SIGSTOP its command ends before the next holder starts", async () => {
    const { running, pids } = await stubborn("short", "--ttl", "2s");
    await expect(client.lock("short", { timeoutMs: 4000 })).rejects.toMatchObject({ code: "lock-taken" });
    expect(pids.every(isAlive)).toBe(true);
    running.signal("SIGSTOP");
    await using _next = await client.lock("short", { timeoutMs: 20_000 });
    expect(pids.filter(isAlive)).toEqual([]);
    running.signal("SIGCONT");
    expect(await running.ended()).toMatchObject({ code: 76 });
    await fails(2, "between 2s and 24h", "short", "--ttl", "1999ms", "--", "true");
  });

  test("clients get a lock in queue order, a killed client is skipped, and the others exit and leave no session", async () => {
    const first = await client.lock("queue");
    const queued = (count: number) =>
      until(
        `${count} wait`,
        async () => (await client.keys(".raft-lite/locks/queue/.queue/places/")).length === count,
      );
    const waiters = [];
    for (const name of ["a", "killed", "b"]) {
      waiters.push(sandbox.run(name, NODE, ["--input-type=module", "-e", WAITER, url]));
      await queued(waiters.length);
    }
    const waiting = client.lock("queue");
    await queued(4);
    waiters.splice(1, 1)[0]!.signal("SIGKILL");
    await first.release();
    await using last = await waiting;
    for (const waiter of waiters) expect(await waiter.ended()).toMatchObject({ code: 0 });
    const tokens = [first.token, ...waiters.map(({ stdout }) => Number(stdout)), last.token];
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
    // The queue skipped the killed waiter, whose session may not have expired yet.
    const sessions = async () =>
      (await (await fetch(`${url}/v1/session/list`)).text()).match(/in the queue/g) ?? [];
    expect((await sessions()).length).toBeLessThanOrEqual(1);
    await until("the last session has expired", async () => (await sessions()).length === 0);
  });

  test("when a lock's key is deleted, the child command ends before the next holder starts", async () => {
    const { running, pids } = await stubborn("deleted");
    await client.delete("deleted");
    await using _next = await client.lock("deleted");
    expect(pids.filter(isAlive)).toEqual([]);
    expect(await running.ended()).toMatchObject({ code: 76 });
    expect(running.stderr).toContain('the lock "deleted" was lost');
  });

  test("`raft-lite lock` passes arguments, fencing token and signals to its command, and returns its exit code", async () => {
    const script = 'trap "exit 7" INT; sleep 100 & echo "$! $RAFT_LOCK_TOKEN $*"; wait';
    const running = locked("job", "--", "sh", "-c", script, "sh", "--peers", "a", "--version");
    const [pid, token, ...words] = (await running.line(/^\d/)).split(" ");
    expect(Number(token)).toBe((await client.get("job"))?.createIndex);
    expect(words).toEqual(["--peers", "a", "--version"]);
    await fails(75, "is already held", "job", "--try", "--", "true");

    // Watch the waiter's requests through a proxy. Its session appears in the list before the waiter learns the id, which it
    // needs to end the session.
    const wire = await sandbox.proxy(Number(new URL(url).port));
    let hasTried = false;
    wire.watch((sent) => {
      hasTried ||= sent.includes("/v1/txn");
    });
    const waiter = sandbox.raftLite(
      "waiter",
      `lock --url ${wire.url} job --holder waiter -- true`.split(" "),
    );
    const waits = async () => (await (await fetch(`${url}/v1/session/list`)).text()).includes("waiter");
    await until("a second one waits", () => hasTried && waits());
    waiter.signal("SIGTERM");
    expect([(await waiter.ended()).code, await waits()]).toEqual([143, false]);

    running.signal("SIGINT");
    expect(await running.ended()).toMatchObject({ code: 7 });
    expect(isAlive(pid!)).toBe(false);
    await fails(127, "command not found", "job", "--try", "--", "./missing");
    expect(await client.get("job")).toBeNull();
    await fails(2, "between 2s and 24h", "job", "--ttl", "30", "--", "true");
  });
});

function locked(...words: string[]) {
  return sandbox.raftLite("lock", ["lock", "--url", url, ...words]);
}

async function fails(code: number, text: string, ...words: string[]): Promise<void> {
  const running = locked(...words);
  expect([(await running.ended()).code, running.stderr]).toEqual([code, expect.stringContaining(text)]);
}

/** A command that ignores SIGTERM, with a child in a session of its own. It prints once a signal is passed on to it. */
async function stubborn(name: string, ...flags: string[]) {
  const script = `trap "" TERM; setsid sh -c 'echo ready; exec sleep 100' & wait; wait`;
  const running = locked(name, ...flags, "--", "sh", "-c", `trap 'echo $$ $!' HUP; ${script}`);
  await running.line("ready");
  running.signal("SIGHUP");
  const pids = (await running.line(/^\d+ \d+$/)).split(" ");
  expect(pids.every(isAlive)).toBe(true);
  return { running, pids };
}

function isAlive(pid: string): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  } catch {
    return false;
  }
}
