import { beforeEach, describe, expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { LogTail } from "../../../../shared/replica/log/log-tail.ts";
import { Applier } from "../../../../shared/replica/state-machine/applier.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import type { Origin } from "../../../../shared/storage/entry.ts";
import type { LogStore } from "../../../../shared/storage/log-store.ts";
import { runSteps } from "../../../../shared/util/run-steps.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { Random } from "../../../../sim/random.ts";
import { commandEntry, noopEntry, openLog, origin } from "../../../support/virtual/entries.ts";

type Task = { name: string; done: number };
const initial = () => ({ count: 0, tasks: new Map<string, Task>(), newest: [] as Task[] });
const book = defineStateMachine({
  initial,
  commands: {
    add: (state, { by }: { by: number; note: string }) => (state.count += by),
    open: (state, name: string) => {
      const task = { name, done: 0 };
      state.tasks.set(name, task);
      // Reference the same task object twice, so that the state contains a shared reference.
      state.newest = [task, ...state.newest].slice(0, 3);
    },
    work: (state, by: number) => {
      for (const task of state.newest) task.done += by;
    },
    wipe: (state) => {
      state.tasks.clear();
    },
    keep: (state, name: string) => {
      (state as Record<string, unknown>)[name] = { later: () => 1 };
    },
  },
});

/** Simulates one start of a node, with only the parts that a state machine interacts with. */
class Process<Machine extends StateMachine> {
  readonly storage: CrashingStorage;
  readonly log: LogStore;
  readonly machine: Machine;
  readonly applier: Applier;
  readonly storeErrors: string[] = [];
  replayed = 0;
  readonly #tail: LogTail;

  constructor(storage: CrashingStorage, machine: Machine) {
    this.storage = storage;
    this.machine = machine;
    this.log = openLog(storage);
    this.#tail = new LogTail(this.log);
    const hooks = { fail: () => undefined, cannotStore: (reason: string) => this.storeErrors.push(reason) };
    this.applier = new Applier(storage, machine, this.log, this.#tail, hooks);
    runSteps(this.applier.opening());
    const first = this.applier.applied;
    this.applyAll();
    this.replayed = this.applier.applied - first;
  }

  append(text: string | null, from: Origin | null = null): void {
    const index = this.#tail.lastIndex + 1;
    const commandIndex = this.#tail.commandIndexAfter(index - 1);
    const entry =
      text === null
        ? noopEntry(index, 1, commandIndex)
        : commandEntry(index, { text, from, ordinal: commandIndex });
    this.#tail.stage(entry, 1);
    this.storage.transactionSync(() => {
      if (this.log.hardState.term === 0) this.log.saveHardState({ term: 1, votedFor: null });
      this.log.append([entry]);
      this.applier.flush(false);
    });
  }

  commit(): void {
    this.applier.commitTo(this.#tail.lastIndex);
    this.applyAll();
  }

  applyAll(): void {
    while (this.applier.isBehind) this.applier.applySome(0, () => undefined);
  }

  async write(): Promise<void> {
    this.storage.transactionSync(() => this.applier.flush(true));
    await this.storage.sync();
  }

  restart(machine: Machine): Process<Machine> {
    return new Process(
      this.storage.crash(() => 0, "none"),
      machine,
    );
  }
}

const note = "x".repeat(10_000);
const add = (by: number) => `add ${JSON.stringify({ by, note })}`;
/** The number of commands after which the log is large enough for the node to store the state. */
const enough = 26;

type Book = ReturnType<typeof book.create>;

/** Wraps a state machine without its snapshot support, so that each start replays the whole log. */
function withoutSnapshot(inner: Book): StateMachine {
  return {
    volatile: true,
    open: () => undefined,
    apply: (entry) => inner.apply(entry),
    flush: () => undefined,
    describe: () => "",
  };
}

/** Returns the state that results from replaying the whole log. */
function replayedState({ storage, log }: Process<Book>): unknown {
  const machine = book.create();
  expect(new Process(storage.copy(), withoutSnapshot(machine)).replayed).toBe(log.applied);
  return machine.state;
}

let process: Process<Book>;
const restart = () => {
  process = process.restart(book.create());
};
beforeEach(() => {
  process = new Process(new CrashingStorage(), book.create());
});

const run = async (...texts: readonly string[]) => {
  for (const text of texts) process.append(text);
  process.commit();
  await process.write();
};

describe("the state of a state machine in memory", () => {
  test("in-memory state is saved to disk once the log is larger than the state, and a restart replays only later entries", async () => {
    await run(...Array(enough - 1).fill(add(1)));
    expect(process.applier.replayFrom).toBe(0);
    await run(add(1));
    expect(process.applier.replayFrom).toBe(enough);
    await run(add(1), 'open "a"', "work 2");
    restart();
    expect(process).toMatchObject({ replayed: 3, applier: { replayFrom: enough, isDirty: false } });
    expect(process.machine.state).toEqual(replayedState(process));
    expect(process.machine.state).toMatchObject({ count: enough + 1, newest: [{ name: "a", done: 2 }] });
  });

  test("the larger an in-memory state is, the less often it is stored", { tags: "long" }, async () => {
    let stored = 0;
    let index = 0;
    for (let task = 0; task < 400; task++) {
      await run(`open "${task} ${note}"`);
      if (process.applier.replayFrom > index) stored++;
      index = process.applier.replayFrom;
    }
    // The state is stored again only after its size has doubled.
    expect(stored).toBeGreaterThanOrEqual(3);
    expect(stored).toBeLessThanOrEqual(5);
    restart();
    expect(process.machine.state).toEqual(replayedState(process));
    expect(
      process.storage.sql.exec("SELECT max(length(bytes)) AS most FROM raft_state_chunks").one(),
    ).toEqual({
      most: 512 << 10,
    });
  });

  test("a stored state includes the deduplication records of exactly the commands that it contains", async () => {
    for (let at = 1; at <= enough; at++) process.append(add(1), origin(at));
    process.commit();
    await process.write();
    process.append(add(1), origin(enough + 1));
    process.append(add(1), origin(3));
    process.commit();
    await process.write();
    restart();
    expect(process.replayed).toBe(2);
    expect(process.machine.state.count).toBe(enough + 1);
  });

  test("in-memory state is also stored while an existing log is replayed", async () => {
    const before = new Process(process.storage, withoutSnapshot(book.create()));
    for (let at = 0; at < enough; at++) before.append(add(1));
    before.commit();
    await before.write();
    expect(before.applier.replayFrom).toBe(0);
    process = new Process(
      before.storage.crash(() => 0, "none"),
      book.create(),
    );
    expect(process).toMatchObject({ replayed: enough, applier: { isDirty: true } });
    await process.write();
    restart();
    expect(process).toMatchObject({ replayed: 0, machine: { state: { count: enough } } });
  });

  test("in-memory state is serialised in chunks, and no entry is applied between them", async () => {
    const { applier } = process;
    const opened = enough + 1;
    for (let at = 1; at <= opened; at++) process.append(`open "${at} ${note}"`);
    applier.commitTo(opened);
    applier.applySome(0, () => undefined);
    for (let at = 1; at <= 10; at++) process.append(add(1));
    applier.commitTo(opened + 10);
    const applied = [];
    for (; applier.isBehind; applied.push(applier.applied)) applier.applySome(0, () => undefined);
    expect(applied.length).toBeGreaterThan(5);
    expect(applied.slice(0, -1)).toEqual(Array(applied.length - 1).fill(opened));
    expect(applier.replayFrom).toBe(0);
    await process.write();
    expect(applier.replayFrom).toBe(opened);
    restart();
    expect(process.replayed).toBe(10);
    expect(process.machine.state).toEqual(replayedState(process));
  });

  test("a state that cannot be serialised is not stored, and is reported once", async () => {
    await run('keep "x"', ...Array(enough).fill(add(1)));
    await run(...Array(enough).fill(add(1)));
    expect(process.storeErrors).toEqual(["state.x.later is a function"]);
    expect(process.applier).toMatchObject({ replayFrom: 0, isDirty: false });
    restart();
    expect(process.replayed).toBe(2 * enough + 1);
  });

  test("a corrupt stored state prevents the node from starting", async () => {
    await run(...Array(enough).fill(add(1)));
    for (const [change, where] of [
      [
        "UPDATE raft_state_chunks SET bytes = CAST(replace(bytes, '26', '27') AS BLOB)",
        "raft_state_chunks, position=0",
      ],
      ["UPDATE raft_state_chunks SET bytes = 'text'", "raft_state_chunks, position=0"],
      ["DELETE FROM raft_state_chunks", "raft_state_chunks, position=0"],
      ["UPDATE raft_state SET description = replace(description, '26', '25')", "raft_state, id=1"],
      ["DELETE FROM raft_state", "raft_state, id=1"],
    ] as const) {
      const copy = process.storage.copy();
      copy.sql.exec(change);
      const start = () => new Process(copy, book.create());
      expect(start, change).toThrow(expect.objectContaining({ code: "storage-damaged" }));
      expect(start, change).toThrow(`table ${where}: `);
    }
  });
});

describe("a program that has changed", () => {
  const commands = { add: (state: { count: number }, by: number) => (state.count += by) };

  test("fields that a new program version adds get their initial values", async () => {
    await run(...Array(enough).fill(add(1)));
    const next = defineStateMachine({ initial: () => ({ ...initial(), count: 5, tags: ["new"] }), commands });
    const { machine } = new Process(process.storage, next.create());
    expect(machine.state).toEqual({ ...initial(), count: enough, tags: ["new"] });
  });

  test("a state machine can store its state with its own `encode` and `decode`", async () => {
    class Tally {
      count = 0;
    }
    const own = defineStateMachine({
      initial: () => new Tally(),
      commands,
      encode: ({ count }) => new TextEncoder().encode(`${count}`),
      decode: (bytes) => Object.assign(new Tally(), { count: Number(new TextDecoder().decode(bytes)) }),
    });
    const first = new Process(process.storage, own.create());
    for (let at = 0; at < 4000; at++) first.append("add 2");
    first.commit();
    await first.write();
    const second = first.restart(own.create());
    expect(second).toMatchObject({ replayed: 0, applier: { replayFrom: 4000 } });
    expect(second.machine.state).toEqual(Object.assign(new Tally(), { count: 8000 }));
  });

  test("once the log is compacted, a state machine without snapshot support fails to start", async () => {
    await run(...Array(enough).fill(add(1)));
    const start = () => new Process(process.storage.copy(), withoutSnapshot(book.create()));
    expect(start().replayed).toBe(enough);
    process.storage.transactionSync(() => process.log.sweep(0, 10, () => false));
    const code = "state-not-restored";
    expect(start).toThrow(
      expect.objectContaining({ code, message: expect.stringContaining("Raft index 10") }),
    );
    restart();
    expect(process.machine.state.count).toBe(enough);
  });

  test("a state machine fails to start if its `decode` throws on the stored state", async () => {
    await run(...Array(enough).fill(add(1)));
    const decode = () => {
      throw new Error("what is this");
    };
    const other = defineStateMachine({ initial, commands, encode: () => new Uint8Array(), decode });
    expect(() => new Process(process.storage, other.create())).toThrow(
      expect.objectContaining({
        code: "state-not-restored",
        message: expect.stringContaining("what is this"),
      }),
    );
  });

  test("a passing SQL error during a restore does not blame the stored state", async () => {
    await run(...Array(enough).fill(add(1)));
    const decode = () => {
      throw new Error("out of memory: SQLITE_NOMEM");
    };
    const other = defineStateMachine({ initial, commands, encode: () => new Uint8Array(), decode });
    expect(() => new Process(process.storage, other.create())).toThrow(
      expect.objectContaining({ code: "storage-unavailable" }),
    );
  });
});

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  "after restarts at random moments, the state equals a replay of the whole log (seed %i)",
  { tags: "long" },
  async (seed) => {
    const random = new Random(seed, "restarts");
    const any = (count: number) => random.uint32() % count;
    let sequence = 0;
    let restarts = 0;
    let shortened = 0;
    for (let step = 0; step < 400; step++) {
      const texts = [
        add(any(9)),
        add(any(9)),
        `open "${any(20)}"`,
        `work ${any(5)}`,
        "wipe",
        "nonsense",
        null,
      ];
      const text = texts[any(texts.length)] as string | null;
      // Sometimes reuse a sequence number, so that the log contains duplicate commands.
      process.append(text, text === null ? null : origin(any(10) === 0 ? 1 + any(sequence + 1) : ++sequence));
      if (any(3) === 0) process.commit();
      if (any(8) === 0) await process.write();
      if (any(25) !== 0) continue;
      await process.storage.sync();
      restart();
      restarts++;
      if (process.applier.replayFrom > 0) shortened++;
      expect(process.machine.state).toEqual(replayedState(process));
    }
    expect(restarts).toBeGreaterThan(5);
    expect(shortened).toBeGreaterThan(2);
  },
);
