import { KNOWN_CLUSTER_VERSION } from "../../shared/raft/cluster-version.ts";
import type { LogIndex, NodeId, Term } from "../../shared/raft/types.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";

/** A command that took effect. */
export interface CommittedCommand {
  readonly index: LogIndex;
  /** The cluster version at this entry. */
  readonly level: number;
  readonly schema: number;
  readonly bytes: Uint8Array;
  readonly result: unknown;
  /** The entry's time, in milliseconds since the epoch. */
  readonly time: number;
  /** The term of the leader that appended this command on its own, or null for a client command. */
  readonly ownTerm: Term | null;
}

interface ProcessProgress {
  /** The applied index when the incarnation started. */
  readonly since: LogIndex;
  /** The newest committed entry in the node's log when the incarnation started. */
  readonly held: LogIndex;
  /** For each entry after `since`, the virtual time at which this incarnation of the node applied the entry. */
  readonly appliedMs: Map<LogIndex, number>;
}

/** The commands that took effect, in log order, and when each incarnation of each node applied them. */
export class CommittedLog {
  readonly commands: CommittedCommand[] = [];
  /** Called with each command when the first node applies it. */
  onCommand: ((command: CommittedCommand) => void) | null = null;
  readonly #runs = new Map<NodeId, ProcessProgress[]>();

  started(id: NodeId, applied: LogIndex, held: LogIndex): void {
    this.#runs.getOrInsertComputed(id, () => []).push({ since: applied, held, appliedMs: new Map() });
  }

  /**
   * Makes the newest incarnation of node `id` also available as `name`. A replaced Durable Object instance keeps applying
   * entries under that name, while its successor uses `id`.
   */
  alias(id: NodeId, name: string): void {
    this.#runs.set(name, this.#runs.get(id)!.slice(-1));
  }

  /** Returns a node's latest incarnation number, starting at 1, or 0 if the node has never started. */
  runOf(id: NodeId): number {
    return this.#runs.get(id)?.length ?? 0;
  }

  applied(
    id: NodeId,
    { index, term, data }: LogEntry,
    result: unknown,
    nowMs: number,
    clusterVersion = KNOWN_CLUSTER_VERSION,
  ): void {
    this.#runs.get(id)?.at(-1)?.appliedMs.set(index, nowMs);
    if (index <= (this.commands.at(-1)?.index ?? 0)) return;
    const { schema, bytes, time, origin } = data;
    const command = {
      index,
      level: clusterVersion,
      schema,
      bytes,
      result,
      time,
      ownTerm: origin === null ? term : null,
    };
    this.commands.push(command);
    this.onCommand?.(command);
  }

  /** The newest committed entry in a node's log when this incarnation started. */
  heldAtStart(id: NodeId, run: number): LogIndex {
    return this.#runs.get(id)?.[run - 1]?.held ?? 0;
  }

  /**
   * Returns the virtual time at which incarnation `run` of a node applied an entry. Returns 0 if the entry was applied
   * before that incarnation started, and Infinity if it was never applied.
   */
  appliedMs(id: NodeId, run: number, index: LogIndex): number {
    const known = this.#runs.get(id)?.[run - 1];
    if (known === undefined) return Number.POSITIVE_INFINITY;
    return index <= known.since ? 0 : (known.appliedMs.get(index) ?? Number.POSITIVE_INFINITY);
  }
}
