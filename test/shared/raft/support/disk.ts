import type { StoredLeader } from "../../../../shared/raft/hibernation.ts";
import type { RestoredState } from "../../../../shared/raft/raft.ts";
import type { Entry, HardState, Persist, TermRun } from "../../../../shared/raft/types.ts";

/** The durable state that survives a crash: term, vote and log as of the last completed write. */
export interface Image {
  readonly hardState: HardState;
  readonly log: readonly Entry[];
  /** In a hibernating cluster: the leader of the stored term. */
  readonly leader?: StoredLeader | undefined;
}

export const emptyImage: Image = { hardState: { term: 0, votedFor: null }, log: [] };

/** Returns the log after writing `entries`, which replace all existing entries from their first index on. */
export function written(log: readonly Entry[], entries: readonly Entry[]): readonly Entry[] {
  const [first] = entries;
  return first === undefined ? log : [...log.slice(0, first.index - 1), ...entries];
}

export function afterWrite(image: Image, persist: Persist): Image {
  const hardState = persist.hardState ?? image.hardState;
  const log = written(image.log, persist.entries);
  if (persist.leader !== undefined) return { hardState, log, leader: { id: persist.leader, starts: 0 } };
  const { leader } = image;
  return leader && hardState.term === image.hardState.term ? { hardState, log, leader } : { hardState, log };
}

/** Returns the image with one more start counted. A node stores that count before it sends anything. */
export function afterStart(image: Image): Image {
  const { leader } = image;
  return leader ? { ...image, leader: { ...leader, starts: leader.starts + 1 } } : image;
}

/** A disk that completes its writes in order and only when it is told to. */
export class Disk {
  image: Image;
  readonly pending: Persist[] = [];

  constructor(image: Image) {
    this.image = image;
  }

  /** Completes the oldest write and returns its number. */
  complete(): number {
    const persist = this.pending.shift();
    if (persist === undefined) throw new Error("no write is under way");
    this.image = afterWrite(this.image, persist);
    return persist.number;
  }

  /** Simulates a power failure. The first `kept` pending writes reach the disk, and the rest are lost. */
  crash(kept: number): void {
    for (let i = 0; i < kept; i++) this.complete();
    this.pending.length = 0;
  }
}

/** Converts a disk image to the state from which a Raft instance starts. */
export function restoredFrom(image: Image, commitIndex: number): RestoredState {
  const runs: TermRun[] = [];
  for (const { index, term } of image.log) if (runs.at(-1)?.term !== term) runs.push({ term, first: index });
  return {
    hardState: image.hardState,
    runs,
    lastIndex: image.log.length,
    configurations: image.log.flatMap(({ index, configuration }) =>
      configuration === undefined ? [] : [{ index, configuration }],
    ),
    commitIndex,
    leader: image.leader,
  };
}
