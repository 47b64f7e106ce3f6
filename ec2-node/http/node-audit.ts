import type { AuditedAction } from "../../shared/http/context.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { Metric } from "../../shared/replica/observe/metrics.ts";

/** An audit log. Its methods must not throw. */
export interface NodeAudit {
  record(request: AuditedRequest, action: AuditedAction, outcome: Promise<unknown>): void;
  metrics(): readonly Metric[];
}

export interface AuditedRequest {
  readonly token: string;
  readonly from: string;
  /** The end of the node's log when the request was submitted. */
  readonly lastEntry: RaftNode["lastEntry"];
}
