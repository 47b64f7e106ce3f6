import { ok } from "node:assert/strict";
import { getHeapStatistics } from "node:v8";
import { Random } from "../../../../sim/random.ts";
import { backups, backupsWithValidChecksums } from "./backups.ts";
import type { Check } from "./check.ts";
import { httpHead } from "./http-head.ts";
import { jsonWire, packedWire, peerFrames } from "./peers.ts";
import { recordings, recordingsWithValidChecksums } from "./recordings.ts";
import { operations, segments, sessionCommands, textCommands, transactions } from "./store.ts";
import { tokenFiles } from "./token-files.ts";

interface Parser {
  readonly name: string;
  /** The parser's share of all inputs. Slow parsers get fewer. */
  readonly percent: number;
  readonly open: (seed: number) => Check | Promise<Check>;
}

export const PARSERS: readonly Parser[] = [
  { name: "http-head", percent: 15, open: () => httpHead },
  { name: "packed-wire", percent: 15, open: packedWire },
  { name: "json-wire", percent: 4, open: jsonWire },
  { name: "peer-frames", percent: 8, open: () => peerFrames },
  { name: "recordings", percent: 2, open: recordings },
  { name: "checksummed-recordings", percent: 2, open: recordingsWithValidChecksums },
  { name: "backups", percent: 2, open: backups },
  { name: "checksummed-backups", percent: 3, open: backupsWithValidChecksums },
  { name: "operations", percent: 12, open: operations },
  { name: "transactions", percent: 10, open: transactions },
  { name: "session-commands", percent: 7, open: sessionCommands },
  { name: "segments", percent: 10, open: segments },
  { name: "text-commands", percent: 4, open: () => textCommands },
  { name: "token-files", percent: 6, open: () => tokenFiles },
];

/**
 * Limit on memory growth per input. Inputs have at most a few thousand bytes, so a parser that exceeds it has trusted a
 * length field.
 */
const MAX_GROWTH_BYTES = 32 << 20;

interface Run {
  readonly seed: number;
  readonly first: number;
  readonly count: number;
  readonly onInput?: (input: number) => void;
}

export function replayLine({ name }: Parser, seed: number, input: number): string {
  return `npm run fuzz -- --parser ${name} --seed ${seed} --input ${input}`;
}

/** Fuzzes a parser, and returns the number of accepted inputs. Each input depends only on the seed and its number. */
export async function fuzzParser(parser: Parser, { seed, first, count, onInput }: Run): Promise<number> {
  let accepted = 0;
  let input = first;
  try {
    onInput?.(input);
    const check = await parser.open(seed);
    for (let before = usedBytes(); input < first + count; input++) {
      onInput?.(input);
      if (await check(new Random(seed, String(input)))) accepted++;
      const after = usedBytes();
      ok(after - before < MAX_GROWTH_BYTES, "a short input takes little memory");
      before = after;
    }
  } catch (cause) {
    throw new Error(`${cause}\nReplay: ${replayLine(parser, seed, input)}`, { cause });
  }
  return accepted;
}

function usedBytes(): number {
  const heap = getHeapStatistics();
  return heap.used_heap_size + heap.external_memory;
}
