import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { defineObject, defineStateMachine } from "../../../../exports/main.ts";
import { IMPORT_SCHEMA } from "../../../../shared/programs/objects/command-runner.ts";
import { indexOfExport, writeExport } from "../../../../shared/programs/objects/export-format.ts";
import { Mirror } from "../../../../shared/programs/objects/mirror.ts";
import { stateToText } from "../../../../shared/util/state-text.ts";
import { Random } from "../../../../sim/random.ts";
import { changeAtRandom } from "../../../support/random-state.ts";
import { SEED, seeds } from "../../../support/seed.ts";
import type { Untyped } from "../../../support/virtual/object-world.ts";
import { ObjectWorld } from "../../../support/virtual/object-world.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";

const textOf = (state: unknown) => [...stateToText(state)].join("");
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const exportOf = (state: unknown, tags: string[] = []) => decode(writeExport(Mirror.of(state).dump(), tags));
const commandOf = (text: string) => ({ schema: IMPORT_SCHEMA, bytes: new TextEncoder().encode(text) });

const programOf = (options: object = {}) =>
  defineObject({
    initial: (): Untyped => ({ count: 0 }),
    commands: {
      add: (state) => ++state.count,
      shuffle: (state, seed: string) => changeAtRandom(state.random, new Random(0, seed)),
    },
    ...options,
  });

const importInto = (world: ObjectWorld, text: string) =>
  world.answer(new Waiting(world.embedded(world.leader).execute(commandOf(text), { forward: false })));
const exportFrom = async (world: ObjectWorld, at = world.leader) =>
  decode(await world.look((machine) => machine.exportState(), at));
const alone = (options?: object) => ObjectWorld.start(programOf(options), undefined, ["A"]);

test.each(seeds(10))("random states of every type survive (seed %d)", { tags: "long" }, async (seed) => {
  // A command may store NaN only if the state has one already.
  const initial = () => ({ nan: Number.NaN, random: { count: 0 } });
  const world = await ObjectWorld.start(programOf({ initial }));
  const model = initial();
  for (let round = 0; round < 25; round++) {
    changeAtRandom(model.random, new Random(0, `${seed} ${round}`));
    await world.call(`shuffle "${seed} ${round}"`);
    const text = await exportFrom(world, world.followers[0]);
    await world.call(`shuffle "${round}"`);
    await importInto(world, text);
    for (const at of world.machines)
      expect(await world.look(({ state }) => textOf(state), at)).toBe(textOf(model));
  }
});

test("the deepest state, and a chain of references that is longer still, survive", async () => {
  let deep = {};
  for (let depth = 1; depth < 500; depth++) deep = { deep };
  const links: Untyped[] = Array.from({ length: 2000 }, () => ({}));
  for (const [at, link] of links.entries()) link.next = links[at + 1];
  const [world, text] = [await alone(), exportOf({ deep, links })];
  await importInto(world, text);
  expect(await exportFrom(world)).toBe(text);
  expect(await world.look(({ state }) => state.links[1998].next === state.links[1999])).toBe(true);
});

test.for([
  ["object-export-1.json", 0],
  ["object-export-1-indexed.json", 41],
] as const)("the stored %s is imported, also as an editor on Windows saves it", async ([file, index]) => {
  const text = readFileSync(new URL(`../../../system/compat/released-data/${file}`, import.meta.url), "utf8");
  expect(indexOfExport(text)).toBe(index);
  const seat = { at: new Date(5), who: "Zoë\ud800" };
  const state = {
    seats: new Map([["1A", seat]]),
    last: seat,
    odd: new Set([undefined, null, Number.NaN, 7n, [-0, true], Object.create(null), Uint8Array.of(1, 2)]),
  };
  const world = await alone({ migrations: [{ tag: "v2", up: () => expect.unreachable() }] });
  for (const variant of [
    text,
    `\ufeff${JSON.stringify(JSON.parse(text), null, 2).replaceAll("\n", "\r\n")}\r\n`,
  ]) {
    await importInto(world, variant);
    expect(await world.look((machine) => textOf(machine.state))).toBe(textOf(state));
  }
});

describe("migrations", () => {
  const times = (tag: string, factor: number) => ({ tag, up: (state: Untyped) => (state.count *= factor) });

  test("an import runs only the missing ones, and stores their tags", async () => {
    const program = programOf({ migrations: [times("two", 2), times("ten", 10)] });
    const world = await ObjectWorld.start(program);
    await importInto(world, exportOf({ count: 1 }, ["two"]));
    await world.deploy(program);
    expect(await world.call("add")).toBe(11);
  });

  test("an export shows what reads show, and an import rescues a state whose migration throws", async () => {
    const world = await alone();
    await world.call("add");
    await world.deploy(programOf({ migrations: [times("two", 2)] }));
    await world.until(() => world.leaders.length === 1);
    expect(await exportFrom(world)).toBe(exportOf({ count: 2 }, ["two"]));
    await world.deploy(
      programOf({ migrations: [{ tag: "list", up: (state: Untyped) => state.list.push(1) }] }),
    );
    await world.until(() => world.leaders.length === 1);
    await expect(exportFrom(world)).rejects.toMatchObject({ code: "read-failed" });
    await importInto(world, exportOf({ list: [] }));
    expect(await world.states()).toEqual([{ list: [1] }]);
  });

  test("the size is checked after them", async () => {
    const world = await alone({
      maxStateBytes: 100,
      migrations: [{ tag: "trim", up: (state: Untyped) => delete state.old }],
    });
    await importInto(world, exportOf({ count: 1, old: "x".repeat(200) }));
    expect(await world.states()).toEqual([{ count: 1 }]);
  });

  test("an unconverted state machine is exported, and only a successful import converts it", async () => {
    const legacy = defineStateMachine({
      initial: () => ({ count: 0 }),
      commands: { add: (state) => ++state.count },
    });
    const world = await ObjectWorld.start(legacy);
    await world.call("add");
    await world.deploy(programOf({ legacy, migrations: [times("bad", 0)] }));
    await world.until(() => world.leaders.length === 1);
    await expect(importInto(world, "garbage")).rejects.toMatchObject({ code: "bad-argument" });
    await world.deploy(programOf({ legacy }));
    await world.until(() => world.leaders.length === 1);
    expect(await exportFrom(world)).toBe(exportOf({ count: 1 }));
    await importInto(world, exportOf({ count: 5 }));
    expect(await world.call("add")).toBe(6);
  });
});

describe("a rejected import names the cause, and changes nothing", () => {
  const good = exportOf({ count: 5, list: [] });
  const forged = (...edits: Untyped[]) => decode(writeExport([[-1, [0], { edit: 1 }], ...edits], ["v2"]));

  test.for([
    ["empty", "", "bad-argument", /not valid JSON/],
    ["cut off", good.slice(0, -9), "bad-argument", /incomplete/],
    ["other JSON", "null", "bad-argument", /not an object's export/],
    ["newer", '{"format":2}', "bad-argument", /format 2, which is newer/],
    ["edited", good.replace(",5,", ",6,"), "bad-argument", /checksum/],
    ["with an added tag", good.replace("[]", '["v2"]'), "bad-argument", /checksum/],
    ["with an unknown tag", exportOf({}, ["v3"]), "bad-argument", /migration "v3"/],
    ["with a failing migration", exportOf({}), "command-failed", /migration "v2" failed/],
    ["with a failing alarmAt", exportOf({ at: "soon" }, ["v2"]), "command-failed", /alarmAt/],
    ["too large", exportOf({ list: ["x".repeat(1000)] }), "state-too-large", /maxStateBytes/],
    ["pointing into the old state", forged([2, null, { path: [0] }]), "bad-argument", /invalid/],
    ["pointing at the root", forged([2, null, { edit: 0 }]), "bad-argument", /invalid/],
    ["copying a range", forged([2, null, [0, 1e9]]), "bad-argument", /invalid/],
    ["with an unknown kind", forged([7, null]), "bad-argument", /invalid/],
  ] as const)("%s", async ([, text, code, message]) => {
    const migrations = [{ tag: "v2", up: (state: Untyped) => state.list.push(1) }];
    const world = await alone({ maxStateBytes: 1000, migrations, alarmAt: (state: Untyped) => state.at });
    await world.call("add");
    await expect(importInto(world, text)).rejects.toMatchObject({
      code,
      message: expect.stringMatching(message),
      details: { outcome: "none" },
    });
    expect(await world.call("add")).toBe(2);
  });

  test("too large for an isolate's memory", { tags: "long" }, async () => {
    const world = await ObjectWorld.start(programOf(), () => ({ isDurableObject: () => true }), ["A"]);
    const parts = Array.from({ length: 250_000 }, () => [6, null]);
    const edits: Untyped[] = [
      [-1, [0], { edit: 1 }],
      [2, null, ...parts.map((_, at) => ({ edit: at + 2 }))],
      ...parts,
    ];
    await expect(importInto(world, decode(writeExport(edits, [])))).rejects.toThrow(/of memory/);
    expect(await world.look((machine) => machine.exportState())).toBe(null);
    expect(await world.call("add")).toBe(1);
  });
});

test("a leader takes no import from a peer or as a command's text, and its status shows no imported data", async () => {
  const world = await ObjectWorld.start(programOf());
  const text = exportOf({ count: 5, secret: 1 });
  await expect(world.call(commandOf(text), world.followers[0])).rejects.toMatchObject({ code: "timeout" });
  await expect(world.call(`(import) ${text}`)).rejects.toMatchObject({ code: "unknown-command" });
  expect(await world.call("add")).toBe(1);
  await importInto(world, text);
  expect(world.leader.log.at(-1)).toBe("(import)");
});

test("a pending import does not use up the room for other commands", async () => {
  const world = await ObjectWorld.start(programOf(), () => ({ maxWaitingBytes: 20 }));
  await world.call("add");
  const pending = world.embedded(world.leader).execute(commandOf(exportOf({ count: 5 })), { forward: false });
  expect(await world.call("add")).toBe(6);
  await pending;
});

test("after a leader's crash at any step, the state is wholly old or wholly new", {
  tags: "long",
}, async () => {
  const random = new Random(SEED, "crash");
  const program = { create: () => Object.assign(programOf().create(), { pieceBytes: 40 }) };
  const state = { count: 5, list: Array.from({ length: 8 }, (_, at) => ({ at })) };
  const { schema, bytes } = commandOf(exportOf(state));
  const seen = new Set<number>();
  for (let steps = 0, isDone = false; !isDone; steps++) {
    const world = await ObjectWorld.start(program, () => ({ limits: { maxMessageEntries: 2 } }));
    await world.call("add");
    const call = { id: "import", until: Math.ceil(world.wallTime) + 300_000 };
    const send = () =>
      new Waiting(world.leader.node.execute(schema, bytes, { timeoutMs: 5000, forward: false, call }));
    const [leader, first] = [world.leader, send()];
    for (let step = 0; step < steps; step++) await world.scheduler.step();
    isDone = !first.isPending;
    leader.crash();
    await world.run(random.pick([0, 5000]));
    await world.deploy(program, [leader]);
    await world.run(5000);
    const states = await world.states();
    expect(states).toEqual(Array(3).fill(isDone || states[0].count === 5 ? state : { count: 1 }));
    seen.add(states[0].count);
    await world.answer(send());
    expect(await world.call("add")).toBe(6);
    // A delayed duplicate.
    await world.answer(send());
    expect(await world.states()).toEqual(Array(3).fill({ ...state, count: 6 }));
  }
  expect(seen.size).toBe(2);
});
