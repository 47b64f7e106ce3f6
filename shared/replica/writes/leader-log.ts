import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { CommandBytes, Origin, Payload } from "../../storage/entry.ts";
import { originOfCall } from "../../storage/entry.ts";
import type { RaftReader } from "../core.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Policy } from "../policy.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Appended, Appender } from "./appender.ts";
import { NOT_READY } from "./appender.ts";
import { ApplyBacklog } from "./apply-backlog.ts";
import { UnappliedCommands } from "./unapplied-commands.ts";

interface LeaderLogParts {
  readonly appender: Appender;
  readonly applier: Applier;
  readonly id: NodeId;
  readonly options: ReplicaOptions;
  readonly policy: Policy;
  readonly raft: RaftReader;
  readonly tail: LogTail;
}

export type ProposedCommand = CommandBytes & { readonly call?: IdempotencyKey | undefined };
export type Proposed = Appended | { readonly outcome: "applied" };

/** The clients' commands in the log of one leadership. Each is appended once, however often and by whichever path it arrives. */
export class LeaderLog {
  readonly #parts: LeaderLogParts;
  readonly #unapplied = new UnappliedCommands();
  /** null if the policy runs handlers, which pace themselves. */
  readonly #backlog: ApplyBacklog | null;

  constructor(parts: LeaderLogParts) {
    const { applier, options, policy, tail } = parts;
    this.#parts = parts;
    this.#backlog = policy.handlers ? null : new ApplyBacklog(options.backlogLimits);
    // Entries that are only being replayed after a restart are omitted. A retry of one of those may be appended, but is
    // skipped as a duplicate when it is applied.
    const first = Math.max(applier.passed, applier.reportedIndex) + 1;
    for (const { index, data } of tail.range(first, tail.lastIndex))
      if (data.origin !== null) this.#record(data.origin, data, index);
  }

  /** Appends a command unless it is in the log already. */
  propose(from: Origin, { schema, bytes, call }: ProposedCommand, now: number): Proposed {
    const { appender, applier, id, policy, raft } = this.#parts;
    const origin = call === undefined ? from : originOfCall(call);
    const isApplied =
      call === undefined ? applier.dedup.has(origin) : applier.dedup.calls.indexOf(call.id) !== undefined;
    if (isApplied) return { outcome: "applied" };
    const known = this.#unapplied.indexOf(origin);
    if (known !== undefined) return { outcome: "appended", index: known, term: raft.term };
    if (!appender.knowsLog) return NOT_READY;

    const command: Payload = { time: appender.nextTime, origin, schema, bytes };
    const awaitedBy = from.node === id ? undefined : from.node;
    const result = policy.append?.(command, awaitedBy, now) ?? appender.append(command, awaitedBy, now);
    if (result.outcome === "appended") this.#record(origin, command, result.index);
    return result;
  }

  #record(origin: Origin, command: Payload, index: LogIndex): void {
    this.#unapplied.add(origin, index);
    this.#backlog?.add(index, this.#parts.policy.changesIn?.(command) ?? 1, command.bytes.length);
  }

  /** Whether so much waits to be applied that further commands must stay out of the log. */
  isFull(now: number): boolean {
    return this.#backlog?.isFull(now) ?? false;
  }

  /** Stops tracking the applied commands: `CommandDedup` has them now. */
  noticeApplied(now: number): void {
    const { passed } = this.#parts.applier;
    this.#unapplied.release(passed);
    this.#backlog?.release(passed, now);
  }
}
