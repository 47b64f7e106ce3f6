import type { SpawnSyncReturns } from "node:child_process";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { reservePorts } from "../../../cli/lab/harness/ports.ts";
import type { HostedNode } from "../../../ec2-node/start-node.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { tally } from "../../../examples/tally.ts";
import { createClient } from "../../../shared/client/client.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { RaftNode } from "../../../shared/node/node.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import type { DurableStorage } from "../../../shared/storage/port.ts";
import { CHECKOUT, NODE } from "../../support/process/sandbox-test.ts";
import { LONG_TIMINGS } from "../../support/process/timings.ts";

let home: string;
const running: { stop(): Promise<void> }[] = [];

beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), "raft-lite-start-node-"));
});

afterEach(async () => {
  for (const node of running.splice(0)) await node.stop();
  rmSync(home, { recursive: true, force: true });
});

async function start<Machine extends StateMachine>(
  options: Partial<StartNodeOptions<Machine>> & { stateMachine: Machine },
): Promise<HostedNode<Machine>> {
  const id = options.id ?? "A";
  const node = await startNode({ id, port: 0, dataDir: join(home, id), ...options });
  running.push(node);
  return node;
}

const ticket = (number: number) => ({ client: "test", number });

/** Keeps its state in SQL. */
class StoredCounter implements StateMachine {
  opened = -1;
  #storage!: DurableStorage;
  #total = 0;

  open(storage: DurableStorage, applied: number): void {
    this.opened = applied;
    this.#storage = storage;
    storage.sql.exec("CREATE TABLE IF NOT EXISTS total (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)");
    this.#total = storage.sql.exec<{ value: number }>("SELECT value FROM total").toArray()[0]?.value ?? 0;
  }

  apply({ data }: LogEntry): number {
    this.#total += data.bytes[0] ?? 0;
    return this.#total;
  }

  flush(): void {
    this.#storage.sql.exec("INSERT OR REPLACE INTO total (id, value) VALUES (1, ?)", this.#total);
  }

  describe(_schema: number, bytes: Uint8Array): string {
    return `ADD ${bytes[0]}`;
  }

  get total(): number {
    return this.#total;
  }
}

describe("a node embedded with `startNode`", () => {
  test("`startNode` runs a custom state machine, and restores its state after a restart", async () => {
    const first = await start({ stateMachine: tally.create() });
    expect((await first.execute(tally.commands.add({ ...ticket(1), by: 5 }))).result).toBe(5);
    expect((await first.execute(tally.commands.push({ ...ticket(2), item: "a" }))).result).toBe(1);
    // Resend the command, as a client would after a lost response.
    expect((await first.execute(tally.commands.add({ ...ticket(1), by: 5 }))).result).toBe(1);
    await first.stop();
    const second = await start({ stateMachine: tally.create() });
    expect(await second.read(({ state: { count, queue } }) => ({ count, queue }))).toEqual({
      count: 5,
      queue: ["a"],
    });
    expect((await second.execute(tally.commands.shift(ticket(3)))).result).toBe("a");
  });

  test("`startNode` stores a state machine's state, and replays only later commands at the next start", async () => {
    const first = await start({ stateMachine: tally.create() });
    const item = "x".repeat(10_000);
    for (let number = 1; number <= 40; number++)
      await first.execute(tally.commands.push({ ...ticket(number), item: `${number} ${item}` }));
    await first.stop();
    const stateMachine = tally.create();
    const applied = vi.spyOn(stateMachine, "apply");
    const second = await start({ stateMachine });
    expect(await second.read(({ state: { queue } }) => queue.length)).toBe(40);
    expect(applied.mock.calls.length).toBeLessThan(20);
    // After the restart, the last request is still recognised as a duplicate.
    const again = tally.commands.push({ ...ticket(40), item: "again" });
    expect((await second.execute(again)).result).toBe(40);
    expect((await second.execute(tally.commands.shift(ticket(41)))).result).toBe(`1 ${item}`);
  });

  test("a state machine that keeps its state in SQL finds it again after a restart", async () => {
    const first = await start({ stateMachine: new StoredCounter() });
    const add = (by: number) => ({ schema: 7, bytes: Uint8Array.of(by) });
    await first.execute(add(3));
    await first.execute(add(4));
    expect(first.status().log.map(({ cmd }) => cmd)).toEqual(["ADD 3", "ADD 4"]);
    await first.stop();
    const second = await start({ stateMachine: new StoredCounter() });
    expect(await second.read(({ total }) => total)).toBe(7);
    expect(second.stateMachine.opened).toBeGreaterThan(2);
  });

  test("`startNode` runs the key-value store and its routes by default", async () => {
    const node = await startNode({ id: "A", port: 0, dataDir: join(home, "A") });
    running.push(node);
    expect(await node.execute("SET x=5")).toMatchObject({ ordinal: 0, leader: "A", result: "OK" });
    const stored = await node.read((store) => store.get("x"));
    expect(stored && new TextDecoder().decode(stored.value)).toBe("5");
    expect(await (await fetch(`${node.url}/v1/kv/x?raw`)).text()).toBe("5");
    await expect(node.execute("NOPE")).rejects.toMatchObject({ code: "unknown-verb", status: 400 });
    expect(node.status().log).toEqual([{ term: 1, cmd: "SET x=5" }]);
  });

  test("a command whose handler throws is executed only once, although the client retries", async () => {
    const counter = defineStateMachine({
      initial: () => ({ calls: 0 }),
      commands: {
        fail: (state) => {
          state.calls++;
          throw new TypeError("a fault");
        },
        refuse: (state) => {
          state.calls++;
          throw new RaftLiteError("sold-out", "come again tomorrow", { status: 503 });
        },
      },
    });
    const node = await start({ stateMachine: counter.create() });
    const client = createClient({ nodes: [node.url], retryUnknown: true, timeoutMs: 2_000 });
    const failed = {
      code: "command-failed",
      outcome: "applied",
      message: expect.stringContaining("see the node's log"),
    };
    await expect(client.command("fail")).rejects.toMatchObject(failed);
    await expect(client.command("refuse")).rejects.toMatchObject({ code: "sold-out", outcome: "applied" });
    expect(await node.read(({ state }) => state.calls)).toBe(2);
  });

  test("`startNode` serves the application's routes too, and reports their errors to onRequestError", async () => {
    const errors: unknown[] = [];
    const node = await start({
      stateMachine: tally.create(),
      onRequestError: (error) => errors.push(error),
      async fetch({ url }, itself) {
        if (url.endsWith("/break")) throw new TypeError("a fault");
        if (!url.endsWith("/count")) return undefined;
        return Response.json(await itself.read(({ state }) => state.count));
      },
    });
    const cmd = 'add {"client":"c","number":1,"by":2}';
    const reply = await fetch(`${node.url}/command`, { method: "POST", body: JSON.stringify({ cmd }) });
    expect(await reply.json()).toMatchObject({ ok: true, index: 0, result: 2 });
    const client = createClient({ nodes: [node.url] });
    expect(await client.command('push {"client":"c","number":2,"item":"a"}')).toMatchObject({ result: 1 });
    await expect(client.command("push")).rejects.toMatchObject({ code: "bad-request", outcome: "none" });
    expect(await (await fetch(`${node.url}/count`)).json()).toBe(2);
    expect((await fetch(`${node.url}/other`)).status).toBe(404);
    expect((await fetch(`${node.url}/v1/kv/x`)).status).toBe(404);
    expect((await fetch(`${node.url}/break`)).status).toBe(500);
    expect(errors).toEqual([expect.objectContaining({ message: "a fault" })]);
  });

  test("`startNode` opens a client port on request, and closes it on stop()", async () => {
    const lines: string[] = [];
    const node = await start({
      stateMachine: tally.create(),
      clientPort: 0,
      log: (line) => lines.push(line),
    });
    expect(lines).toContain(`[Node A] Started on port ${node.port}, for clients on port ${node.clientPort}`);
    const clients = `http://127.0.0.1:${node.clientPort}`;
    expect((await fetch(`${clients}/status`)).status).toBe(200);
    expect((await fetch(`${clients}/raft`, { method: "POST" })).status).toBe(403);
    expect((await fetch(`${node.url}/raft`, { method: "POST" })).status).toBe(400);
    await node.stop();
    await expect(fetch(clients)).rejects.toThrow();
    expect((await start({ stateMachine: tally.create() })).clientPort).toBeNull();
  });

  test("`startNode` reports activity through the log and onEvent callbacks", async () => {
    const lines: string[] = [];
    const events: string[] = [];
    const node = await start({
      stateMachine: tally.create(),
      log: (line) => lines.push(line),
      onEvent: ({ trace }) => events.push(trace.type),
    });
    await node.execute(tally.commands.add({ ...ticket(1), by: 5 }));
    await node.stop();
    expect(lines).toContain(`[Node A] Started on port ${node.port}`);
    expect(lines).toContain("[Node A] Apply → add");
    expect(lines.at(-1)).toBe("[Node A] Stopped");
    expect(events).toEqual(expect.arrayContaining(["started", "leader", "entry-applied", "stopped"]));
  });

  test.each([
    ["without a log callback", undefined],
    ["with a log callback, which gets only summaries at this rate", () => undefined],
  ])("`onEvent` receives an event for every stage of every command: %s", async (_name, log) => {
    const steps = new Map<string, number>();
    const node = await start({
      stateMachine: tally.create(),
      ...(log && { log }),
      onEvent: ({ trace }) => steps.set(trace.type, (steps.get(trace.type) ?? 0) + 1),
    });
    const commands = Array.from({ length: 200 }, (_, number) =>
      node.execute(tally.commands.add({ ...ticket(number + 1), by: 1 })),
    );
    await Promise.all(commands);
    await node.stop();
    for (const step of ["entry-appended", "entry-committed", "entry-applied"]) {
      expect([step, steps.get(step)]).toEqual([step, 200]);
    }
  });

  test("stop() is idempotent, and the node serves no request afterwards", async () => {
    const node = await start({ stateMachine: tally.create() });
    await node.execute(tally.commands.add({ ...ticket(1), by: 5 }));
    await Promise.all([node.stop(), node.stop()]);
    await expect(node.execute(tally.commands.shift(ticket(2)))).rejects.toMatchObject({ code: "stopping" });
    await expect(fetch(node.url)).rejects.toThrow();
  });

  test("three nodes in one process elect a leader, forward commands, and lose nothing when the leader stops", async () => {
    const { ports, release } = await reservePorts(3);
    const ids = ["A", "B", "C"];
    const peers = ids.map((id, at) => `${id}=127.0.0.1:${ports[at]}`);
    try {
      const nodes = await Promise.all(
        ids.map((id, at) =>
          start({
            id,
            port: ports[at]!,
            host: "127.0.0.1",
            peers,
            timings: LONG_TIMINGS,
            stateMachine: tally.create(),
          }),
        ),
      );
      const adds = nodes.map((node, at) =>
        node.execute(tally.commands.add({ client: node.id, number: 1, by: 10 ** at }), { timeoutMs: 30_000 }),
      );
      const leaders = new Set((await Promise.all(adds)).map(({ leader }) => leader));
      const leader = nodes.find(({ id }) => leaders.has(id))!;
      await leader.stop();
      for (const node of nodes.filter((one) => one !== leader)) {
        expect(await node.read(({ state }) => state.count, { timeoutMs: 30_000 })).toBe(111);
      }
    } finally {
      release();
    }
  });

  test("a node that fails calls `onFatal` once", async () => {
    const failed = vi.fn();
    const stateMachine = {
      ...new StoredCounter(),
      volatile: true,
      open: () => {},
      apply: () => {
        throw new Error("the state machine is broken");
      },
      flush: () => {},
      describe: () => "",
    } satisfies StateMachine;
    const node = await start({ stateMachine, onFatal: failed });
    await expect(node.execute("x")).rejects.toMatchObject({ details: { outcome: "unknown" } });
    // Wait for `onFatal`, because the node writes its flight recording first.
    await vi.waitFor(() => expect(failed).toHaveBeenCalled(), { timeout: 20_000 });
    expect(failed.mock.calls).toEqual([
      [expect.objectContaining({ message: "the state machine is broken" })],
    ]);
    expect(node.health()).toMatchObject({ healthy: false });
  });
});

describe("without `onFatal`, a node's failure ends the process with the cause on stderr", () => {
  /** Runs a program to its end. */
  function run(program: string): SpawnSyncReturns<string> {
    const file = join(home, "program.ts");
    writeFileSync(file, program);
    const useSources = join(CHECKOUT, "scripts/use-sources.ts");
    return spawnSync(NODE, ["--import", useSources, file], { encoding: "utf8", timeout: 60_000 });
  }

  test("an unhandled state machine failure ends the process with the cause on stderr", () => {
    const ended = run(
      `import { startNode } from "raft-lite/node-host";
       const stateMachine = {
         volatile: true,
         open() {},
         apply() { throw new Error("the state machine is broken"); },
         flush() {},
         describe: () => "",
       };
       const node = await startNode({ id: "A", port: 0, dataDir: ${JSON.stringify(join(home, "A"))}, stateMachine });
       await node.execute("x").catch(({ details }) => console.log(details.outcome));`,
    );
    expect(ended).toMatchObject({ status: 1, stdout: "unknown\n" });
    expect(ended.stderr).toContain("the state machine is broken");
  });

  test("an unhandled disk failure ends the process with the cause on stderr", () => {
    const ended = run(
      `import fs from "node:fs";
       import { syncBuiltinESMExports } from "node:module";
       const { fdatasync } = fs;
       let isBroken = false;
       fs.fdatasync = (fd, done) => {
         if (isBroken) setImmediate(done, Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" }));
         else fdatasync(fd, done);
       };
       syncBuiltinESMExports();
       const { startNode } = await import("raft-lite/node-host");
       const node = await startNode({ id: "A", port: 0, dataDir: ${JSON.stringify(join(home, "A"))} });
       await node.execute("SET x=1");
       isBroken = true;
       await node.execute("SET x=2").catch(({ details }) => console.log(details.outcome));`,
    );
    expect(ended).toMatchObject({ status: 1, stdout: "unknown\n" });
    expect(ended.stderr).toMatch(/The disk of data directory \S+ failed \(EIO/);
  });
});

describe("a failed start leaves nothing behind", () => {
  test("`startNode` fails if its port is in use, and releases the directory", async () => {
    const first = await start({ stateMachine: tally.create() });
    const again = start({ id: "B", port: first.port, stateMachine: tally.create() });
    await expect(again).rejects.toMatchObject({ code: "port-in-use" });
    // The failed start has released B's data directory.
    await start({ id: "B", stateMachine: tally.create() });
  });

  test("`startNode` fails if its client port is in use, and releases the peer port and the directory", async () => {
    const first = await start({ stateMachine: tally.create() });
    const { ports, release } = await reservePorts(1);
    try {
      const options = { id: "B", port: ports[0]!, stateMachine: tally.create() };
      await expect(start({ ...options, clientPort: first.port })).rejects.toMatchObject({
        code: "port-in-use",
        message: expect.stringContaining("the clientPort option"),
      });
      // The failed start has released the peer port and the data directory.
      await start(options);
    } finally {
      release();
    }
  });

  test("`startNode` fails if its directory is in use, without disturbing the running node", async () => {
    const { port } = await start({ stateMachine: tally.create() });
    await expect(start({ stateMachine: tally.create() })).rejects.toMatchObject({ code: "directory-in-use" });
    expect((await fetch(`http://127.0.0.1:${port}/status`)).status).toBe(200);
  });

  test("`startNode` rejects invalid options before it creates a directory", async () => {
    await expect(start({ port: -1, stateMachine: tally.create() })).rejects.toMatchObject({
      code: "wrong-usage",
    });
    expect(existsSync(join(home, "A"))).toBe(false);
  });
});

test("`startNode` configures the node to batch commands when it is busy", async () => {
  const open = vi.spyOn(RaftNode, "open");
  await start({ stateMachine: new StoredCounter() });
  expect(open).toHaveBeenLastCalledWith(expect.objectContaining({ busyCommands: 8 }));
  open.mockRestore();
});
