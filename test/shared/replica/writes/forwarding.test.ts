import { expect, test } from "vitest";
import { deposedError } from "../../../../shared/replica/refusals.ts";
import { append, bodyOf, command, exchangeAs, messagesOf } from "../../../support/virtual/by-hand.ts";
import type { Machine, Rpc } from "../../../support/virtual/machine.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

/** Tests how a follower forwards its clients' commands to the leader. */

const forwards = ({ body }: Rpc) => body.includes('"type":"Forward"');
const mebibyte = 1 << 20;

/** Returns the id of the machine's current incarnation, as the machine reports it. */
async function runOf(world: World, machine: Machine): Promise<unknown> {
  const other = world.machines.find((one) => one !== machine) as Machine;
  const reply = exchangeAs(other, machine, []);
  await world.answer(reply);
  return bodyOf(reply).run;
}

test("commands are forwarded one RPC at a time, in bounded batches, and without duplicates", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const { leader } = world;
  const node = world.followers[0] as Machine;
  const calls: { at: number; length: number; sequences: string[] }[] = [];
  world.fate = (call) => {
    if (!forwards(call)) return "arrives";
    const sequences = call.body.match(/"sequence":\d+/g) ?? [];
    calls.push({ at: world.now, length: call.body.length, sequences });
    return { afterMs: 300 };
  };
  // JSON escapes each of these bytes as six characters, which makes the RPCs large.
  const value = "\u0001".repeat(700_000);
  const commands = Array.from({ length: 12 }, (_, i) =>
    node.execute(`SET k${i}=${value}`, { timeoutMs: 60_000 }),
  );
  for (const one of commands) await world.answer(one);
  expect(calls.flatMap(({ sequences }) => sequences)).toHaveLength(commands.length);
  expect(Math.max(...calls.map(({ length }) => length))).toBeLessThan(16 * mebibyte);
  calls.reduce((previous, next) => {
    expect(next.at).toBeGreaterThan(previous.at + 300);
    return next;
  });
  expect(leader.log).toHaveLength(commands.length);
});

test("small commands are forwarded together in one RPC", async () => {
  const world = await cluster();
  const node = world.followers[0] as Machine;
  let calls = 0;
  world.fate = (call) => {
    if (forwards(call)) calls++;
    return "arrives";
  };
  const commands = Array.from({ length: 100 }, (_, i) => node.execute(`SET k${i}=1`));
  for (const one of commands) await world.answer(one);
  expect(calls).toBeLessThan(5);
});

test("a Forward RPC that gets status 413 is retried, and is not reported as a problem of the peer", async () => {
  const world = await cluster();
  const node = world.followers[0] as Machine;
  let refused = 0;
  const body = JSON.stringify({ code: "body-too-large", detail: "the body is too large" });
  world.fate = (call) => (forwards(call) && refused++ < 3 ? { reply: { status: 413, body } } : "arrives");
  node.events = [];
  await world.answer(node.execute("SET x=1"));
  expect(refused).toBe(4);
  expect(node.raft.problem).toBe(null);
  expect(node.eventsOf("refused")).toEqual([]);
});

test("a command that a deposed leader lost is forwarded again once an entry of a later term is applied", async () => {
  const world = await cluster(["A", "B", "C", "D", "E"]);
  const { leader: deposed } = world;
  const [node, ...majority] = world.followers as [Machine, ...Machine[]];
  world.isolate(deposed, node);
  // Lengthen the old leader's log, so that the command gets an index far beyond the end of the next leader's log.
  for (let i = 0; i < 50; i++) deposed.execute(`SET junk${i}=1`);
  await world.run(60);
  const mine = node.execute("SET mine=1", { timeoutMs: 20_000 });
  await world.until(() => majority.some(({ leads }) => leads));
  deposed.crash();
  world.heal();
  await world.answer(mine, 3000);
  expect(world.leader.log).toEqual(["SET mine=1"]);
});

test("a command that is forwarded twice is appended only once", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node] = world.followers as [Machine];
  const { lastIndex } = leader.raft;
  world.isolate(leader);
  const forward = (call: number) => {
    const commands = [{ sequence: 1, floor: 1, cmd: "SET x=1" }];
    return exchangeAs(node, leader, [{ type: "Forward", boot: 1, call, commands }]);
  };
  const replies = [forward(1), forward(2), forward(2), forward(1)];
  await world.run(5);
  expect(leader.raft.lastIndex).toBe(lastIndex + 1);
  const taken = { type: "ForwardResponse", results: [{ outcome: "appended", index: lastIndex + 1 }] };
  expect(replies.flatMap(messagesOf)).toMatchObject([taken, taken]);
});

test("a follower rejects a forwarded command that omits its incarnation id", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const commands = [{ sequence: 1, floor: 1, cmd: "SET x=1" }];
  const call = exchangeAs(other, node, [{ type: "Forward", boot: 1, call: 1, commands }]);
  await world.run(5);
  expect(messagesOf(call)).toMatchObject([{ type: "ForwardResponse", results: [{ outcome: "refused" }] }]);
});

test("a duplicate of a forwarded command is not accepted after the original was rejected", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const toRun = await runOf(world, node);
  const forward = () => {
    const commands = [{ sequence: 1, floor: 1, cmd: "SET x=1" }];
    return exchangeAs(other, node, [{ type: "Forward", boot: 1, call: 1, toRun, commands }]);
  };
  const first = forward();
  await world.run(5);
  const refused = [{ outcome: "refused", reason: "not-leader" }];
  expect(messagesOf(first)).toMatchObject([{ run: toRun, results: refused }]);
  exchangeAs(world.leader, node, [{ type: "TimeoutNow", term: node.status.term }]);
  await world.until(() => node.leads);
  const copy = forward();
  await world.run(5);
  expect(messagesOf(copy)).toEqual([]);
  await world.run(500);
  expect(node.log).toEqual([]);
});

test("a duplicate Forward message is not accepted after its receiver has restarted", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const toRun = await runOf(world, node);
  const forward = () => {
    const commands = [{ sequence: 1, floor: 1, cmd: "SET x=1" }];
    return exchangeAs(other, node, [{ type: "Forward", boot: 1, call: 1, toRun, commands }]);
  };
  const first = forward();
  await world.run(5);
  expect(messagesOf(first)).toMatchObject([{ results: [{ outcome: "refused" }] }]);
  node.crash();
  await node.start();
  await world.until(() => node.status.leader !== null);
  exchangeAs(world.leader, node, [{ type: "TimeoutNow", term: node.status.term }]);
  await world.until(() => node.leads);
  const copy = forward();
  await world.run(500);
  expect(messagesOf(copy)).toEqual([]);
  expect(node.log).toEqual([]);
});

test("a command has the outcome `unknown` if its Forward is duplicated across a restart of the leader", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node] = world.followers as [Machine];
  let copies = 0;
  world.fate = ({ body }, to) => {
    if (!body.includes('"type":"Forward"') || copies++ > 0) return "arrives";
    // The first copy is accepted, and its connection breaks. An intermediary sends it again.
    void to?.receive(body).catch(() => undefined);
    return { afterMs: 60 };
  };
  const waiting = node.execute("SET x=1", { timeoutMs: 120 });
  await world.until(() => leader.log.length === 1 && leader.raft.durableIndex === leader.raft.lastIndex);
  leader.crash();
  await leader.start();
  await expect(world.answer(waiting)).rejects.toMatchObject({ details: { outcome: "unknown" } });
  await world.run(5000);
  expect(world.leader.log).toEqual(["SET x=1"]);
});

test("a new leader does not append a re-forwarded command that is already in its log", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node, heir] = world.followers as [Machine, Machine];
  world.part(leader, node);
  // Drop the acknowledgements of `heir`, the next leader, so that no other node knows that it has the command.
  world.cut.add(`${heir.id}>${leader.id}`);
  world.cut.delete(`${node.id}>${leader.id}`);
  const waiting = node.execute("SET x=1", { timeoutMs: 20_000 });
  await world.until(() => heir.log.length === 1);
  leader.crash();
  world.heal();
  await world.answer(waiting);
  await world.run(1000);
  expect(heir.leads).toBe(true);
  expect(heir.log).toEqual(["SET x=1"]);
});

test("a deposed leader never forwards a command with `forward: false`, and rejects it instead", async () => {
  const world = await cluster();
  const { leader: deposed } = world;
  world.isolate(deposed);
  const proposed = deposed.execute("SET x=1", { forward: false, timeoutMs: 20_000 });
  await world.until(() => !deposed.leads && world.leaders.length === 1);
  const later = deposed.execute("SET y=1", { forward: false });
  await world.run(1);
  expect(later.error).toMatchObject({ code: "no-leader", details: { outcome: "none" } });
  expect(proposed.isPending).toBe(true);
  world.heal();
  await world.until(() => !proposed.isPending && deposed.status.leader !== null);
  const { leader } = deposed.status;
  expect(proposed.error).toMatchObject({ ...deposedError("unknown", leader, null, () => null) });
  await world.run(3000);
  expect(deposed.log).toEqual([]);
});

test("a command's response names the leader and term that committed it, even before the term is durable", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const before = node.status;
  world.isolate(node);
  const waiting = node.execute("SET x=1", { timeoutMs: 400 });
  await world.run(50);
  node.storage.stall();
  const term = before.term + 1;
  const origin = [node.id, 1, 1, 1];
  const { lastIndex } = before.raft;
  exchangeAs(other, node, [
    append(other, term, [lastIndex, before.term], [command(term, "SET x=1", { origin })], {
      leaderCommit: lastIndex + 1,
    }),
  ]);
  await world.run(5);
  // The status shows neither the new term nor the leader that the node has left.
  expect(node.status).toMatchObject({ term: before.term, leader: null });
  expect(waiting.value).toMatchObject({ leader: other.id, term, result: "OK", ordinal: 0 });
});

test("a read's response names the leader and term that confirmed it, even before the term is durable", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const before = node.status;
  const term = before.term + 1;
  const { lastIndex } = before.raft;
  const asked: number[] = [];
  world.fate = ({ from, body }, to) => {
    if (from !== node && to !== node) return "arrives";
    for (const [, readId] of body.matchAll(/"readId":(\d+)/g)) asked.push(Number(readId));
    return "lost";
  };
  await world.run(50);
  node.storage.stall();
  exchangeAs(other, node, [append(other, term, [lastIndex, before.term])]);
  const read = node.read({ timeoutMs: 2000 });
  await world.until(() => asked.length > 0);
  exchangeAs(other, node, [{ type: "ReadIndexResponse", term, readId: asked[0], readIndex: lastIndex }]);
  await world.run(5);
  expect(node.status.term).toBe(before.term);
  expect(read.value).toEqual({ leader: other.id, term, ordinal: -1 });
});
