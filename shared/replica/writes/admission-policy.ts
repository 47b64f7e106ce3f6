import type { Peers } from "../../node/peers.ts";
import { IMPORT_LABEL, IMPORT_SCHEMA } from "../../programs/objects/command-runner.ts";
import type { Refusal } from "../../protocol/refusal.ts";
import { causeOf, isRefusal } from "../../protocol/refusal.ts";
import { knowsClusterVersion } from "../../raft/cluster-version.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { CommandBytes, Payload } from "../../storage/entry.ts";
import { CHANGE_SCHEMA } from "../../storage/entry.ts";
import type { Uses } from "../node-context.ts";
import { STORAGE_FULL } from "../refusals.ts";
import { bugText } from "../state-machine/bug-text.ts";
import { partsOf } from "../state-machine/command-text.ts";

export type PolicyContext = Uses<
  | "applier"
  | "diskQuota"
  | "entryTime"
  | "kind"
  | "lastWallTime"
  | "log"
  | "options"
  | "raft"
  | "reporter"
  | "schedule"
  | "tail"
>;
export type PolicyPeers = Pick<Peers, "majorityHasSpace">;

/** The result of appending a command. `index` is the index of its last entry. A follower resends a refused command. */
export type Appended =
  | { readonly outcome: "appended"; readonly index: LogIndex; readonly term: Term }
  | { readonly outcome: "refused"; readonly reason: string };

export const NOT_READY: Appended = { outcome: "refused", reason: "not-ready" };

/**
 * Decides at the leader when a command may enter the log, and which entries it becomes. Each kind of state machine has a
 * subclass.
 */
export abstract class AdmissionPolicy {
  /** Whether appending a command runs the user's code. */
  abstract readonly runsHandlers: boolean;
  /** The total cost of that code so far (state-machine/work.ts). */
  abstract readonly work: number;
  /** Whether no command may be routed until entries are applied. */
  abstract readonly isPaused: boolean;
  /** Whether this node's own commands must wait until entries are applied. Forwarded ones are refused meanwhile. */
  abstract readonly isWaiting: boolean;
  protected readonly context: PolicyContext;
  readonly #peers: PolicyPeers;

  constructor(context: PolicyContext, peers: PolicyPeers) {
    this.context = context;
    this.#peers = peers;
  }

  abstract recordLeaderChange(): void;
  /** Counts a client's command in the leader's log toward the backlog. */
  abstract recordUnapplied(command: Payload, index: LogIndex): void;
  /** Whether the backlog is full, so that further commands must queue. */
  abstract isFull(now: number): boolean;
  abstract noticeApplied(now: number): void;
  /** Implements `append`. `clusterVersion` is the newest cluster version in the log. */
  protected abstract admit(
    command: Payload,
    clusterVersion: number,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended;

  /** Appends a command. `awaitedBy` is the follower whose client waits for the result. */
  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { kind, raft } = this.context;
    // The applied cluster version would not do, because the log may hold unapplied changes that need a newer one.
    const clusterVersion = raft.configuration?.level ?? 0;
    return knowsClusterVersion(kind.knownClusterVersion, clusterVersion)
      ? this.admit(command, clusterVersion, awaitedBy, now)
      : NOT_READY;
  }

  /** Returns the result for a command that a leader has refused for this reason, or undefined if it should be sent again. */
  resultOf(_reason: string, _command: CommandBytes): unknown {
    return undefined;
  }

  /** Appends the command as it is. */
  protected log(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const deletes = () => this.context.options.stateMachine.deletes?.(command.schema, command.bytes) === true;
    return this.propose([command], deletes, awaitedBy, now);
  }

  protected propose(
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
    const result = this.context.raft.step(
      { type: "propose", proposals, ...(awaitedBy !== undefined && { awaitedBy }) },
      now,
    );
    if (!result.accepted) return { outcome: "refused", reason: result.reason };
    return { outcome: "appended", index: result.first + proposals.length - 1, term: result.term };
  }

  /** Reserves disk space for new entries. Returns false if there is not enough. */
  #reserveSpace(bytes: number, deletes: () => boolean): boolean {
    const { diskQuota } = this.context;
    const isPlenty = diskQuota.fits(bytes, false) && this.#peers.majorityHasSpace();
    if (!isPlenty && !(diskQuota.fits(bytes, true) && deletes())) return false;
    diskQuota.take(bytes);
    return true;
  }

  /** Logs the exception of a command that failed when it was applied. An object's leader logs it when it runs the handler. */
  reportFailure(command: Payload, result: Refusal): void {
    if (command.schema !== CHANGE_SCHEMA && isRefusal(result))
      this.reportBug(command, causeOf(result) ?? result.message);
  }

  protected reportBug({ schema, bytes }: Payload, bug: unknown): void {
    const [name] = partsOf(new TextDecoder().decode(bytes.subarray(0, 100)));
    this.context.reporter.report({
      type: "program-failed",
      what: `The command ${schema === IMPORT_SCHEMA ? IMPORT_LABEL : name}`,
      error: bugText(bug),
    });
  }
}
