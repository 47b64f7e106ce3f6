import { knowsClusterVersion } from "../../raft/cluster-version.ts";
import type { Raft } from "../../raft/raft.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { CommandBytes, Payload } from "../../storage/entry.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import type { LogClock } from "../log/log-clock.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { PeerFacts } from "../neighbors.ts";
import type { ReplicaOptions } from "../options.ts";
import { STORAGE_FULL } from "../refusals.ts";
import type { MachineKind } from "../state-machine/kind.ts";

interface AppenderParts {
  readonly diskQuota: DiskQuota;
  readonly kind: MachineKind;
  readonly logClock: LogClock;
  readonly options: ReplicaOptions;
  readonly peerFacts: PeerFacts;
  readonly raft: Raft;
  readonly tail: LogTail;
}

/** The result of appending a command. `index` is the index of its last entry. A follower resends a refused command. */
export type Appended =
  | { readonly outcome: "appended"; readonly index: LogIndex; readonly term: Term }
  | { readonly outcome: "refused"; readonly reason: string };

export const NOT_READY: Appended = { outcome: "refused", reason: "not-ready" };

/** Appends commands to the leader's log, if the disks have space for them. Call it only during a turn. */
export class Appender {
  readonly #parts: AppenderParts;

  constructor(parts: AppenderParts) {
    this.#parts = parts;
  }

  /** The newest cluster version in the log. The applied one would not do, because unapplied entries may need a newer one. */
  get clusterVersion(): number {
    return this.#parts.raft.configuration?.level ?? 0;
  }

  /** Whether this program may append commands at that cluster version. */
  get knowsLog(): boolean {
    return knowsClusterVersion(this.#parts.kind.knownClusterVersion, this.clusterVersion);
  }

  /** The timestamp of the next entry. */
  get nextTime(): number {
    return this.#parts.tail.nextTime(this.#parts.logClock.entryTime);
  }

  /** Appends the command as it is. `awaitedBy` is the follower whose client waits for the result. */
  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const deletes = () => this.#parts.options.stateMachine.deletes?.(command.schema, command.bytes) === true;
    return this.appendAll([command], deletes, awaitedBy, now);
  }

  /** Appends a command of the leader's own. It has no origin, so it is never resent to a later leader. */
  appendOwn({ schema, bytes }: CommandBytes, now: number): Appended {
    if (!this.knowsLog) return NOT_READY;
    return this.append({ time: this.nextTime, origin: null, schema, bytes }, undefined, now);
  }

  /** Appends all payloads or none. If `deletes` returns true, they may use the disk space that is reserved for deletions. */
  appendAll(
    payloads: readonly Payload[],
    deletes: () => boolean,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended {
    const proposals = [];
    let bytes = 0;
    for (const data of payloads) {
      proposals.push({ data, size: data.bytes.length });
      bytes += data.bytes.length;
    }
    if (!this.#reserveSpace(bytes, deletes)) return { outcome: "refused", reason: STORAGE_FULL };
    const result = this.#parts.raft.step(
      { type: "propose", proposals, ...(awaitedBy !== undefined && { awaitedBy }) },
      now,
    );
    if (!result.accepted) return { outcome: "refused", reason: result.reason };
    return { outcome: "appended", index: result.first + proposals.length - 1, term: result.term };
  }

  /** Reserves disk space for new entries. Returns false if there is not enough. */
  #reserveSpace(bytes: number, deletes: () => boolean): boolean {
    const { diskQuota, peerFacts } = this.#parts;
    const fitsAsValues = diskQuota.admitValues(bytes) && peerFacts.majorityHasSpace();
    if (!fitsAsValues && !(diskQuota.fitsDeletion(bytes) && deletes())) return false;
    diskQuota.take(bytes);
    return true;
  }
}
