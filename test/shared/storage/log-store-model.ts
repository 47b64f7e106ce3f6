import * as fc from "fast-check";
import { expect } from "vitest";
import type { LogEntry, UncountedEntry } from "../../../shared/storage/entry.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import type { DurableStorage } from "../../../shared/storage/port.ts";
import { command, configurationEntry, noop } from "./entries.ts";

type Step =
  | { readonly type: "append"; readonly back: number; readonly rise: number; readonly kinds: readonly Kind[] }
  | { readonly type: "apply"; readonly share: number }
  | { readonly type: "sweep"; readonly share: number; readonly every: number }
  | { readonly type: "crash"; readonly share: number }
  | { readonly type: "sync" };
type Kind = { readonly kind: "noop" | "command" | "configuration"; readonly length: number };

const kind: fc.Arbitrary<Kind> = fc.record({
  kind: fc.constantFrom("command", "command", "command", "noop", "configuration"),
  length: fc.nat(300),
});
const share = fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      type: fc.constant("append" as const),
      back: fc.oneof(fc.constant(0), fc.nat(12)),
      rise: fc.oneof(fc.constant(0), fc.nat(2)),
      kinds: fc.array(kind, { minLength: 1, maxLength: 20 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("apply" as const), share }) },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant("sweep" as const),
      share,
      every: fc.integer({ min: 1, max: 5 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ type: fc.constant("crash" as const), share }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("sync" as const) }) },
);

/** The expected contents of a LogStore, as immutable values. */
interface Model {
  readonly entries: readonly LogEntry[];
  readonly applied: number;
  readonly term: number;
  /** The log is compacted up to this index. */
  readonly start: number;
}

/** A storage that can simulate a crash of its node. */
export interface ModelStorage {
  readonly storage: DurableStorage;
  /** The number of unsynced transactions, or null if the storage cannot report it. */
  readonly unsynced: number | null;
  /**
   * Crashes the node. `share`, from 0 to 1, is the fraction of unsynced transactions that survive. All survive if the
   * storage cannot simulate a power cut.
   */
  crash(share: number): ModelStorage;
}

/**
 * Compares LogStore with a plain array with command indexes, through truncations and crashes. `make` gives an empty storage.
 */
export async function checkLogStore(
  make: () => ModelStorage | Promise<ModelStorage>,
  numRuns: number,
): Promise<void> {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), async (steps) => {
      let under = await make();
      let log = LogStore.open(under.storage, { id: "A", mintStoreId: () => "s" });
      /** The last synced state and every state written since. A crash must leave one of them. */
      let states: Model[] = [{ entries: [], applied: 0, term: 0, start: 0 }];
      await under.storage.sync();
      for (const next of steps) {
        const model = states.at(-1)!;
        if (next.type === "sync") {
          await under.storage.sync();
          states = [model];
        } else if (next.type === "crash") {
          const { unsynced } = under;
          if (unsynced !== null) expect(unsynced).toBe(states.length - 1);
          under = under.crash(next.share);
          states = [unsynced === null ? model : states[Math.floor(next.share * (unsynced + 1))]!];
          log = LogStore.open(under.storage, { id: "A", mintStoreId: () => "t" });
          await under.storage.sync();
        } else if (next.type === "apply") {
          const applied = model.applied + Math.floor(next.share * (model.entries.length - model.applied + 1));
          under.storage.transactionSync(() => log.saveApplied(applied));
          states.push({ ...model, applied });
        } else if (next.type === "sweep") {
          const upTo = Math.floor(model.applied * next.share);
          const isFirstOfTerm = (index: number) => log.runs.some(({ first }) => first === index);
          const isNeeded = (index: number) => index % next.every === 0 || isFirstOfTerm(index);
          under.storage.transactionSync(() => log.sweep(0, upTo, isNeeded));
          states.push({ ...model, start: Math.max(model.start, upTo) });
        } else {
          const kept = Math.max(model.applied, model.entries.length - next.back);
          const term = Math.max(1, model.term + next.rise);
          const entries = next.kinds.map((what, offset) => entryOf(what, kept + 1 + offset, term));
          const returned = under.storage.transactionSync(() => {
            log.saveHardState({ term, votedFor: null });
            return log.append(entries);
          });
          const counted = [...model.entries.slice(0, kept)];
          for (const entry of entries) counted.push(asStored(entry, commandsIn(counted)));
          expect(returned.map((entry) => entry.ordinal)).toEqual(
            counted.slice(kept).map((entry) => entry.ordinal),
          );
          states.push({ ...model, entries: counted, term });
        }
        expectEqual(log, states.at(-1)!);
      }
    }),
    { numRuns },
  );
}

function entryOf({ kind, length }: Kind, index: number, term: number): UncountedEntry {
  if (kind === "noop") return noop(index, term);
  if (kind === "configuration") return configurationEntry(index, term, `c${length}`);
  return command(index, term, new Uint8Array(length).fill(index));
}

function asStored(entry: UncountedEntry, commandIndex: number): LogEntry {
  const bytes =
    entry.kind === "configuration"
      ? new TextEncoder().encode(JSON.stringify(entry.configuration))
      : entry.data.bytes;
  return { ...entry, size: bytes.length, data: { ...entry.data, bytes }, ordinal: commandIndex };
}

function commandsIn(entries: readonly LogEntry[]): number {
  return entries.filter((entry) => entry.kind === "command").length;
}

function expectEqual(log: LogStore, { entries, applied, term, start }: Model): void {
  const last = entries.length;
  expect(log.start.index).toBe(start);
  expect(log.bytes).toBe(entries.slice(start).reduce((sum, { data }) => sum + data.bytes.length, 0));
  expect(log).toMatchObject({ lastIndex: last, applied, lastTime: entries.at(-1)?.data.time ?? 0 });
  expect(log.hardState).toEqual({ term, votedFor: null });
  expect(log.configurations).toEqual(
    entries.flatMap(({ index, configuration }) => (configuration ? [{ index, configuration }] : [])),
  );
  expect(log.runs).toEqual(
    entries
      .filter((entry, at) => entry.term !== entries[at - 1]?.term)
      .map((entry) => ({ term: entry.term, first: entry.index })),
  );
  const indexes = [0, ...entries.map((entry) => entry.index)];
  expect(indexes.map((index) => log.termAt(index))).toEqual(
    indexes.map((index) => entries[index - 1]?.term ?? 0),
  );
  expect(indexes.slice(start).map((index) => log.commandIndexAfter(index))).toEqual(
    indexes.slice(start).map((index) => commandsIn(entries.slice(0, index))),
  );
  if (last === start) return;
  const first = start + Math.ceil((last - start) / 3);
  expect(log.read(start + 1, last, Number.POSITIVE_INFINITY)).toEqual(entries.slice(start));
  expect(log.read(first, last, 500)).toEqual(fitting(entries.slice(first - 1), 500));
}

function fitting(entries: readonly LogEntry[], maxBytes: number): LogEntry[] {
  let bytes = 0;
  return entries.filter((entry, at) => {
    bytes += entry.size;
    return at === 0 || bytes <= maxBytes;
  });
}
