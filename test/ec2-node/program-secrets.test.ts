import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { afterAll, describe, expect, test, vi } from "vitest";
import { startNode } from "../../ec2-node/start-node.ts";
import { connect } from "../../shared/client/object/connect.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { webHost } from "../../shared/http/host.ts";
import { problemReply } from "../../shared/http/reply.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import { createIdempotencyKey } from "../../shared/protocol/idempotency-key.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";

const root = mkdtempSync(join(tmpdir(), "raft-lite-secrets-"));
afterAll(() => rmSync(root, { recursive: true }));

type State = { key: string };
const program = {
  initial: (): State => ({ key: "private" }),
  commands: {
    fail: (state: State) => BigInt(state.key),
    refuse(_: State, _password: string) {
      throw new RaftLiteError("denied", "wrong password");
    },
  },
  reads: { broken: (state: State) => BigInt(state.key) },
};

async function start(stateMachine: StateMachine) {
  const lines: string[] = [];
  const dataDir = mkdtempSync(join(root, "A"));
  const node = await startNode({
    id: "A",
    port: 0,
    dataDir,
    stateMachine,
    log: (line) => void lines.push(line),
  });
  return { node, lines, dataDir };
}

const HIDDEN = "unexpected error; see the node's log for details";

describe("what a program's callers see", { tags: "long" }, () => {
  test("an exception in a `defineStateMachine` handler is only in the log, also after a retry", async () => {
    const machine = defineStateMachine(program);
    const { node, lines } = await start(machine.create());
    await using _ = node;
    const headers = { "idempotency-key": createIdempotencyKey(Date.now() + 30_000).id };
    for (let attempt = 0; attempt < 2; attempt++) {
      const reply = await fetch(`${node.url}/command`, {
        method: "POST",
        headers,
        body: '{"command":"fail"}',
      });
      const text = await reply.text();
      expect(JSON.parse(text)).toMatchObject({ code: "command-failed", detail: HIDDEN });
      expect(text).not.toContain("private");
    }
    expect(lines.filter((line) => /fail failed: .*private.* at /.test(line))).toHaveLength(1);
    const observed = await (await fetch(`${node.url}/v1/observe`)).text();
    expect(observed).toContain(`The command fail failed: ${HIDDEN}`);
    expect(observed).not.toContain("private");
    await expect(node.execute(machine.commands.fail())).rejects.toThrow("private");
  });

  test("an object hides exceptions and arguments, but not a RaftLiteError", async () => {
    const object = defineObject({ ...program, remote: true });
    const { node, lines } = await start(object.create());
    await using _ = node;
    const handle = connect<typeof object>({ nodes: [node.url] });
    await expect(handle.refuse("hunter2")).rejects.toThrow("wrong password");
    for (const method of ["fail", "broken"] as const) {
      await expect(handle[method]()).rejects.toThrow(HIDDEN);
      const reply = await fetch(`${node.url}/v1/object/${method}`, { method: "POST" });
      expect(await reply.json()).toMatchObject({ detail: HIDDEN });
    }
    expect(lines.filter((line) => line.includes("private"))).toHaveLength(4);
    const [status, backup] = await Promise.all(
      ["/status", "/v1/backup"].map(async (path) => (await fetch(node.url + path)).text()),
    );
    expect(status).toContain("refuse");
    expect(status).not.toContain("hunter2");
    expect(backup).toContain("raft_state");
    expect(backup).not.toContain("hunter2");
    expect(lines.join()).not.toContain("hunter2");
  });

  test("a RaftLiteError keeps its message, even with the code of an exception", async () => {
    const throwing = (code: string) => (): void => {
      throw new RaftLiteError(code, "for the caller");
    };
    const own = { ...program, commands: { fail: throwing("command-failed") } };
    await using machine = (await start(defineStateMachine(own).create())).node;
    const reply = await fetch(`${machine.url}/command`, { method: "POST", body: '{"command":"fail"}' });
    expect(await reply.json()).toMatchObject({ status: 500, detail: "for the caller" });

    const object = defineObject({ ...own, reads: { broken: throwing("read-failed") }, remote: true });
    await using node = (await start(object.create())).node;
    const handle = connect<typeof object>({ nodes: [node.url] });
    for (const method of ["fail", "broken"] as const) {
      await expect(handle[method]()).rejects.toThrow("for the caller");
      const answer = await fetch(`${node.url}/v1/object/${method}`, { method: "POST" });
      expect(await answer.json()).toMatchObject({ detail: "for the caller" });
    }
  });

  test("the exception of a `decode` is hidden, since a Durable Object that cannot start still responds", async () => {
    const reply = problemReply(webHost, new RaftLiteError("state-not-restored", "private"));
    expect(await reply.json()).toMatchObject({ code: "state-not-restored", detail: HIDDEN });
  });

  test("an object stores no checksum of an argument", async () => {
    const object = defineObject({ ...program, remote: true });
    const { node, dataDir } = await start(object.create());
    await expect(connect<typeof object>({ nodes: [node.url] }).refuse("1234")).rejects.toThrow("wrong");
    await node.stop();
    using database = new DatabaseSync(join(dataDir, "raft.sqlite"));
    const floors = database.prepare("SELECT origin_floor FROM entries WHERE origin_node LIKE '#%'").all();
    expect(floors).toEqual([{ origin_floor: 0 }]);
    const [row] = database.prepare("SELECT boot, applied FROM sessions WHERE node LIKE '#%'").all();
    expect(JSON.parse(row!.applied as string)[0][2]).toBe(row!.boot);
  });

  test("an object's `randomUUID` is the platform's, and does not follow from the entry", async () => {
    const object = defineObject({
      initial: () => ({}),
      commands: { issue: (_state, _none: undefined, at) => at.randomUUID() },
    });
    await using node = (await start(object.create())).node;
    using drawn = vi.spyOn(crypto, "randomUUID");
    const issued = await node.execute(object.commands.issue(undefined));
    expect(drawn).toHaveReturnedWith(issued.result);
  });

  test("a handler's random numbers come from an entry with 128 random bits", async () => {
    const links = defineStateMachine({ initial: () => ({}), commands: { issue: () => crypto.randomUUID() } });
    const machine = links.create();
    const apply = machine.apply.bind(machine);
    const origins = new Set<string | undefined>();
    machine.apply = (entry) => {
      origins.add(entry.data.origin?.node);
      return apply(entry);
    };
    await using node = (await start(machine)).node;
    await node.execute(links.commands.issue());
    await fetch(`${node.url}/command`, { method: "POST", body: '{"command":"issue"}' });
    expect([...origins]).toEqual(Array(2).fill(expect.stringMatching(/[0-9a-f]{32}$/)));
  });
});
