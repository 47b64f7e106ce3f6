import { afterAll, beforeAll, expect, test } from "vitest";
import { lockCommand } from "../../../cli/commands/lock-command.ts";
import { locksCommand } from "../../../cli/commands/locks-command.ts";
import { releaseLock } from "../../../cli/lock/release-lock.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { Client } from "../../../shared/client/client.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { runInProcess, said, startNodeIn } from "../in-process.ts";

/** Which sessions `raft-lite locks release` ends, and which it must not. The tests share one node. */
const sandbox = new Sandbox();
let url: string;
let client: Client;

beforeAll(async () => {
  ({ url } = await startNodeIn(sandbox, "A"));
  client = new Client({ nodes: [url] });
});
afterAll(() => sandbox.dispose());

const release = (...words: string[]) => runInProcess(locksCommand(), ["release", ...words], url);
const holderOf = async (key: string) => (await client.get(key))?.session;

/** Locks `keys` with a new session that is never renewed. */
async function hold(terms: object, ...keys: string[]): Promise<string> {
  const reply = await fetch(`${url}/v1/session/create`, { method: "PUT", body: JSON.stringify(terms) });
  const { ID: session } = (await reply.json()) as { ID: string };
  expect((await client.txn(keys.map((key) => ({ verb: "lock", key, value: "", session })))).ok).toBe(true);
  return session;
}

test("`locks release` ends a client's session without --force", async () => {
  await using held = await client.lock("queue", { holder: "first" });
  expect(await release("queue")).toEqual(said(0, `ended "first" (session ${held.session})`));
  expect(await (await fetch(`${url}/v1/session/info/${held.session}`)).json()).toEqual([]);
});

test("`locks release` exits with 3 if the lock is not held, and leaves a plain key", async () => {
  await client.put("plain", "v");
  for (const name of ["plain", "absent"])
    expect(await release(name, "--force")).toMatchObject(said(3, `lock "${name}" is not held\n`));
  expect((await client.get("plain"))?.text()).toBe("v");
  expect(await release("")).toMatchObject(said(2, "name is empty"));
});

test("`locks release` needs --force if the session holds other keys", async () => {
  const session = await hold({ TTL: "60s", LockDelay: "60s" }, "many/a", "many/b");
  expect(await release("many/a")).toMatchObject(
    said(1, 'other keys, which would also be released: "many/b".'),
  );
  expect((await client.get("many/a"))?.session).toBe(session);
  const { code, stdout } = await release("many/a", "--force", "--json");
  expect([code, JSON.parse(stdout)]).toEqual([
    0,
    [{ lock: "many/a", holder: "", session, lockDelayMs: 60_000 }],
  ]);
  expect((await client.get("many/b"))?.session).toBeNull();
});

test("`locks release --session` ends that holder, and never its successor", async () => {
  const first = await hold({ LockDelay: "0s" }, "turns");
  expect(await release("turns", "--session", first)).toMatchObject(said(0, `ended session ${first}`));
  expect(await release("turns", "--session", first)).toMatchObject(said(3, "is not held"));
  const second = await hold({ LockDelay: "0s" }, "turns");
  await hold({ LockDelay: "0s" }, "elsewhere");
  expect(await release("turns", "--session", first, "--force")).toMatchObject(
    said(1, `"turns" is now held by session ${second}`),
  );
  expect((await release("elsewhere", "--session", second, "--force")).code).toBe(1);
  expect(await release("turns", "--session", "")).toMatchObject(said(2, "--session is empty"));
  expect((await client.get("turns"))?.session).toBe(second);
});

test("`locks release --session` spares a successor that takes the lock while the command runs", async () => {
  const first = await hold({ LockDelay: "0s" }, "race");
  let second = "";
  const caller = createCaller({
    nodes: [url],
    async fetch(request) {
      if (request.url.includes("/v1/session/info/")) {
        await fetch(`${url}/v1/session/destroy/${first}`, { method: "PUT" });
        second = await hold({ LockDelay: "0s" }, "race");
      }
      return fetch(request);
    },
  });
  await expect(releaseLock(caller, "race", { session: first })).rejects.toThrow('"race" is now held by');
  expect((await client.get("race"))?.session).toBe(second);
});

test.each(["0s", "59s"])(
  "`locks release` needs --force if a lock-delay of %s is shorter than the TTL",
  async (delay) => {
    const name = `short/${delay}`;
    const session = await hold({ TTL: "60s", LockDelay: delay }, name);
    for (const flags of [[], ["--session", session], ["--json"]]) {
      expect(await release(name, ...flags)).toEqual(said(1, "is shorter than its TTL of 60 s"));
      expect(await holderOf(name)).toBe(session);
    }
    expect(await release(name, "--force")).toEqual(said(0, `ended session ${session}`));
    expect(await holderOf(name)).toBeNull();
  },
);

test("`locks release` needs no --force for a lock-delay as long as the TTL, and cannot end that delay", async () => {
  await hold({ TTL: "60s", LockDelay: "60s" }, "equal");
  expect(await release("equal")).toEqual(said(0, "after its lock-delay of 60 s"));
  expect(await holderOf("equal")).toBeNull();
  expect(await release("equal", "--force")).toEqual(said(3, "its lock-delay is still in effect"));
  expect(await client.tryLock("equal")).toBeNull();
});

test("`locks release` needs no --force for a registration", async () => {
  await using _instance = await client.register("instance", "up");
  expect(await release("instance")).toEqual(said(0, 'ended "registration"'));
});

test("`locks release --force` takes the name for one lock and not for a prefix, and keeps the key's value", async () => {
  await hold({ LockDelay: "0s" }, "job");
  await client.put("job", "state");
  const session = await hold({ LockDelay: "0s" }, "job/1");
  expect(await release("jo", "--force")).toEqual(said(3, "is not held"));
  expect(await release("--force")).toEqual(said(2, "missing required argument"));
  expect(await release("job", "--force")).toEqual(said(0, "Warning: the session had no TTL"));
  expect([await holderOf("job"), await holderOf("job/1")]).toEqual([null, session]);
  expect((await client.get("job"))?.text()).toBe("state");
});

test.each(["--try", "--timeout=1s"])(
  "`lock %s` neither breaks a held lock nor runs its command",
  async (flag) => {
    await using held = await client.lock(`taken${flag}`);
    const outcome = await runInProcess(lockCommand(), [`taken${flag}`, flag, "--", "no-such-program"], url);
    expect(outcome).toEqual(said(75, "the command was not run"));
    expect(await holderOf(`taken${flag}`)).toBe(held.session);
  },
);

test.for([["--try"], ["--timeout", "5s"], ["--ttl=5s"], ["--try", "--", "more"]])(
  "`lock` runs nothing if its flag %s follows the program",
  async (flags) => {
    expect(await runInProcess(lockCommand(), ["late", "no-such-program", "x", ...flags], url)).toEqual(
      said(2, "could be meant for lock or for your program"),
    );
  },
);

test.for([
  "early --holder no-such-program --try no-such-program",
  "--holder=me early --try -- no-such-program --ttl 5s",
])("`lock %s` gets as far as the program", async (line) => {
  expect((await runInProcess(lockCommand(), line.split(" "), url)).code).toBe(127);
});

test("`locks PREFIX` lists only the locks under the prefix", async () => {
  await hold({}, "listed/a", "listed/b", "unlisted");
  const locks = (...words: string[]) => runInProcess(locksCommand(), words, url);
  for (const words of [["listed/"], ["--prefix", "listed/"]])
    expect(JSON.parse((await locks(...words, "--json")).stdout)).toMatchObject([
      { lock: "listed/a" },
      { lock: "listed/b" },
    ]);
  expect(await locks("none/")).toEqual(said(0, 'no locks are held under "none/"'));
  expect(await locks("list")).toEqual(said(2, "Did you mean"));
});
