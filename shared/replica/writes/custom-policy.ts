import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { Payload } from "../../storage/entry.ts";
import type { Appended } from "./admission-policy.ts";
import { AdmissionPolicy } from "./admission-policy.ts";
import { ApplyBacklog } from "./apply-backlog.ts";

/** Appends each command as it is, as long as the unapplied commands stay within the bounds of `ApplyBacklog`. */
export class CustomPolicy extends AdmissionPolicy {
  readonly runsHandlers = false;
  readonly work = 0;
  readonly isPaused = false;
  readonly isWaiting = false;
  /** null unless this node leads. */
  protected backlog: ApplyBacklog | null = null;

  recordLeaderChange(): void {
    const { options, raft } = this.context;
    this.backlog = raft.role === "Leader" ? new ApplyBacklog(options.backlogLimits) : null;
  }

  recordUnapplied(command: Payload, index: LogIndex): void {
    this.backlog?.add(index, 1, command.bytes.length);
  }

  isFull(now: number): boolean {
    return this.backlog?.isFull(now) ?? false;
  }

  noticeApplied(now: number): void {
    this.backlog?.release(this.context.applier.passed, now);
  }

  protected admit(command: Payload, _level: number, awaitedBy: NodeId | undefined, now: number): Appended {
    return this.log(command, awaitedBy, now);
  }
}
