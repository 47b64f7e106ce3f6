import { beforeEach, describe, expect, test } from "vitest";
import { LogTail } from "../../../../shared/replica/log/log-tail.ts";
import { Applier } from "../../../../shared/replica/state-machine/applier.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import type { LogEntry } from "../../../../shared/storage/entry.ts";
import type { LogStore } from "../../../../shared/storage/log-store.ts";
import type { DurableStorage } from "../../../../shared/storage/port.ts";
import { runSteps } from "../../../../shared/util/run-steps.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { commandEntry, noopEntry, openLog, origin, textOf } from "../../../support/virtual/entries.ts";

/** A state machine that records the applied commands and stores them in a table. */
class Notebook implements StateMachine {
  readonly applied: string[] = [];
  openedAt = -1;
  #storage: DurableStorage | null = null;
  #unwritten: string[] = [];

  open(storage: DurableStorage, applied: number): void {
    this.#storage = storage;
    this.openedAt = applied;
    storage.sql.exec("CREATE TABLE IF NOT EXISTS notes (line TEXT)");
  }

  apply(entry: LogEntry): string {
    const line = textOf(entry);
    this.applied.push(line);
    this.#unwritten.push(line);
    return `did ${line}`;
  }

  flush(): void {
    for (const line of this.#unwritten) this.#storage?.sql.exec("INSERT INTO notes VALUES (?)", line);
    this.#unwritten = [];
  }

  describe(): string {
    return "";
  }

  get written(): unknown[] {
    return (this.#storage?.sql.exec("SELECT line FROM notes").toArray() ?? []).map(({ line }) => line);
  }
}

let storage: CrashingStorage;
let log: LogStore;
let tail: LogTail;
let notebook: Notebook;
let applier: Applier;
let heard: [string, unknown][];
/** Why the state could not be stored. */
let storeErrors: string[];
const now = 0;

function boot(on: CrashingStorage, machine = new Notebook(), flushEntries?: number): void {
  storage = on;
  log = openLog(storage);
  tail = new LogTail(log);
  notebook = machine;
  storeErrors = [];
  const hooks = { fail: () => undefined, cannotStore: (reason: string) => storeErrors.push(reason) };
  applier = new Applier(storage, notebook, log, tail, hooks, { flushEntries });
  runSteps(applier.opening());
  heard = [];
}

beforeEach(() => {
  boot(new CrashingStorage());
  storage.transactionSync(() => log.saveHardState({ term: 5, votedFor: null }));
});

const append = (...entries: readonly LogEntry[]) => {
  for (const one of entries) tail.stage(one, 1);
  storage.transactionSync(() => log.append(entries));
};
const applySome = () => applier.applySome(now, (entry, result) => heard.push([textOf(entry), result]));
const flush = async () => {
  storage.transactionSync(() => applier.flush(true));
  await storage.sync();
};

test("commands are applied in the order of the log, up to what is committed and no further", () => {
  append(noopEntry(1), commandEntry(2), commandEntry(3), noopEntry(4), commandEntry(5, { term: 2 }));
  applier.commitTo(3);
  expect(applier.isBehind).toBe(true);
  applySome();
  expect(notebook.applied).toEqual(["SET x=2", "SET x=3"]);
  expect(applier).toMatchObject({ applied: 3, appliedTerm: 1, isBehind: false });
  applier.commitTo(5);
  applier.commitTo(4);
  applySome();
  expect(heard.at(-1)).toEqual(["SET x=5", "did SET x=5"]);
  expect(applier).toMatchObject({ applied: 5, appliedTerm: 2 });
});

test("a command that is in the log twice takes effect once, and its second entry reports no result", () => {
  const from = origin(1);
  append(
    commandEntry(1, { from, text: "one" }),
    commandEntry(2, { from: origin(2), text: "two" }),
    commandEntry(3, { from, text: "one" }),
    commandEntry(4, { text: "by hand" }),
    commandEntry(5, { text: "by hand" }),
  );
  applier.commitTo(5);
  applySome();
  expect(notebook.applied).toEqual(["one", "two", "by hand", "by hand"]);
  expect(heard.map(([text]) => text)).toEqual(notebook.applied);
  expect(applier.applied).toBe(5);
});

test("a long log is applied in chunks, so that other work can run in between", () => {
  append(...Array.from({ length: 4500 }, (_, i) => commandEntry(i + 1)));
  applier.commitTo(4500);
  const steps = [];
  while (applier.isBehind) {
    applySome();
    steps.push(applier.applied);
  }
  expect(steps).toEqual([2000, 4000, 4500]);
  expect(notebook.applied).toHaveLength(4500);
});

test("large commands are applied fewer at a time, but at least one", () => {
  append(...Array.from({ length: 6 }, (_, i) => ({ ...commandEntry(i + 1), size: 3 << 20 })));
  applier.commitTo(6);
  applySome();
  expect(applier.applied).toBe(3);
  applySome();
  expect(applier.applied).toBe(6);
});

test("applied state is flushed with the next write if the state machine sets `isFlushDue`", () => {
  class Full extends Notebook {
    isFlushDue = false;
  }
  const machine = new Full();
  boot(storage, machine);
  append(commandEntry(1));
  applier.commitTo(1);
  applySome();
  const written = () => {
    storage.transactionSync(() => applier.flush(false));
    return machine.written;
  };
  expect(written()).toEqual([]);
  machine.isFlushDue = true;
  expect(written()).toEqual(["SET x=1"]);
});

test("the applier yields while a command is being prepared, and applies it afterwards", () => {
  class Thorough extends Notebook {
    left = 2;
    prepare(entry: LogEntry): boolean {
      return textOf(entry) !== "long" || this.left-- === 0;
    }
  }
  boot(storage, new Thorough());
  append(commandEntry(1, { text: "short" }), noopEntry(2), commandEntry(3, { text: "long" }));
  applier.commitTo(3);
  const steps = [];
  while (applier.isBehind) {
    applySome();
    steps.push(applier.applied);
  }
  expect(steps).toEqual([2, 2, 3]);
  expect(notebook.applied).toEqual(["short", "long"]);
});

describe("a volatile state machine", () => {
  class Memory extends Notebook {
    readonly volatile = true;
    override flush(): void {}
  }
  const bootMemory = (on: CrashingStorage) => boot(on, new Memory());

  /** Appends four entries, and applies and flushes the first three. */
  const fill = async () => {
    bootMemory(new CrashingStorage());
    storage.transactionSync(() => log.saveHardState({ term: 5, votedFor: null }));
    append(
      commandEntry(1, { from: origin(1), text: "one" }),
      commandEntry(2, { from: origin(2), text: "two" }),
      commandEntry(3, { from: origin(1), text: "one" }),
      commandEntry(4, { from: origin(3), text: "three" }),
    );
    applier.commitTo(3);
    applySome();
    await flush();
    expect(log.applied).toBe(3);
  };
  beforeEach(fill);

  test("a volatile state machine replays the whole log at every start, each command once", () => {
    bootMemory(storage.crash(() => 0, "none"));
    expect(notebook.openedAt).toBe(0);
    expect(applier).toMatchObject({ applied: 0, isBehind: true, isDirty: false });
    applySome();
    expect(notebook.applied).toEqual(["one", "two"]);
    expect(applier).toMatchObject({ applied: 3, isBehind: false, isDirty: false });
  });

  test("replaying the log does not report a command's result again", () => {
    bootMemory(storage.crash(() => 0, "none"));
    applier.commitTo(4);
    applySome();
    expect(notebook.applied).toEqual(["one", "two", "three"]);
    expect(heard).toEqual([["three", "did three"]]);
  });

  test("restarting a volatile state machine leaves the same stored rows as an uninterrupted run", async () => {
    const finish = async () => {
      applier.commitTo(4);
      applySome();
      await flush();
      return [log.applied, storage.sql.exec("SELECT * FROM sessions").toArray()];
    };
    const straight = await finish();
    await fill();
    bootMemory(storage.crash(() => 0, "none"));
    expect(await finish()).toEqual(straight);
    expect(straight[0]).toBe(4);
  });
});

describe("flushing state, deduplication records and the applied index", () => {
  beforeEach(async () => {
    append(
      commandEntry(1, { from: origin(1), text: "one" }),
      commandEntry(2, { from: origin(2), text: "two" }),
      commandEntry(3, { from: origin(1), text: "one" }),
    );
    await storage.sync();
  });

  test("state, deduplication records and applied index are flushed together", async () => {
    applier.commitTo(2);
    applySome();
    expect(applier.isDirty).toBe(true);
    await flush();
    expect(applier.isDirty).toBe(false);
    boot(storage.crash(() => 0, "none"));
    expect(applier.applied).toBe(2);
    expect(notebook.openedAt).toBe(2);
    expect(notebook.written).toEqual(["one", "two"]);
    applier.commitTo(3);
    applySome();
    expect(notebook.applied).toEqual([]);
  });

  test("state, deduplication records and applied index are lost together in a crash, and rebuilt from the log", async () => {
    applier.commitTo(1);
    applySome();
    await flush();
    applier.commitTo(3);
    applySome();
    storage.transactionSync(() => applier.flush(true));
    boot(storage.crash(() => 0, "none"));
    expect(applier.applied).toBe(1);
    applier.commitTo(3);
    applySome();
    expect(notebook.applied).toEqual(["two"]);
    await flush();
    expect(notebook.written).toEqual(["one", "two"]);
  });

  test("a second flush does not rewrite unchanged state", () => {
    applier.commitTo(3);
    applySome();
    storage.transactionSync(() => applier.flush(true));
    const before = storage.unsynced;
    storage.transactionSync(() => applier.flush(true));
    expect(storage.unsynced - before).toBeLessThanOrEqual(1);
    expect(notebook.written).toEqual(["one", "two"]);
  });

  test("state is flushed once enough entries have been applied", () => {
    boot(storage, new Notebook(), 3);
    for (const [commit, written] of [
      [2, []],
      [3, ["one", "two"]],
    ] as const) {
      applier.commitTo(commit);
      applySome();
      storage.transactionSync(() => applier.flush(false));
      expect(notebook.written).toEqual(written);
      expect(applier.isDirty).toBe(written.length === 0);
    }
  });

  test("state is flushed once enough bytes have been applied", () => {
    append({ ...commandEntry(4), size: 2 << 20 });
    applier.commitTo(3);
    applySome();
    storage.transactionSync(() => applier.flush(false));
    expect(applier.isDirty).toBe(true);
    applier.commitTo(4);
    applySome();
    storage.transactionSync(() => applier.flush(false));
    expect(applier.isDirty).toBe(false);
  });
});
