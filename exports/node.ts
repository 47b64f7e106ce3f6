/**
 * A running node, and the interfaces (ports) to its host and its state machine. It runs in any JavaScript runtime;
 * `raft-lite/node-host` is the host for Node.
 *
 * @module raft-lite/node
 */

export type { Health, LogLine, NodeStatus, PeerStatus } from "../shared/health/status.ts";
export type { NodeOptions } from "../shared/membership/node-options.ts";
export type { SingleMessageType } from "../shared/membership/single-message.ts";
export type { NodeApi } from "../shared/node/api.ts";
export { RaftNode } from "../shared/node/node.ts";
export type { ExchangeReply } from "../shared/peers/wire/exchange.ts";
export type { Refusal } from "../shared/protocol/refusal.ts";
export { refusal } from "../shared/protocol/refusal.ts";
export type { Timings } from "../shared/replica/defaults.ts";
export { defaultTimings } from "../shared/replica/defaults.ts";
export type { NodeEvent, NodeEventSink, NodeTrace } from "../shared/replica/observe/events.ts";
export type { Metric, MetricFamily } from "../shared/replica/observe/metrics.ts";
export type { NodeRecorder } from "../shared/replica/observe/recorder.ts";
export type { ListedPeer, ReplicaOptions } from "../shared/replica/options.ts";
export type {
  Clock,
  ExchangeBody,
  Host,
  Timer,
  Transport,
  TransportFailure,
  TransportReply,
} from "../shared/replica/ports.ts";
export { TransportError } from "../shared/replica/ports.ts";
export type {
  CommandOutcome,
  ReadPoint,
  RequestOptions,
  Subscribe,
  Undecided,
  WaitEnd,
  WaitOptions,
} from "../shared/replica/requests.ts";
export type { Command, TextCommand } from "../shared/replica/state-machine/command.ts";
export type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
export type { LogEntry, Origin, Payload } from "../shared/storage/entry.ts";
export type { DurableStorage } from "../shared/storage/port.ts";
export type { StateTables } from "../shared/storage/table-names.ts";
