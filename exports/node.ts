/**
 * A running node, and the interfaces (ports) to its host and its state machine. It runs in any JavaScript runtime;
 * `raft-lite/node-host` is the host for Node.
 *
 * @module raft-lite/node
 */

export type {
  CommandOutcome,
  ExchangeReply,
  Health,
  LogLine,
  NodeApi,
  NodeStatus,
  PeerStatus,
  ReadPoint,
  RequestOptions,
  SingleMessageType,
  Subscribe,
  Undecided,
  WaitEnd,
  WaitOptions,
} from "../shared/node/api.ts";
export type { Timings } from "../shared/node/defaults.ts";
export { defaultTimings } from "../shared/node/defaults.ts";
export { RaftNode } from "../shared/node/node.ts";
export type { ListedPeer, NodeOptions } from "../shared/node/node-options.ts";
export type { NodeEvent, NodeEventSink, NodeTrace } from "../shared/node/observe/events.ts";
export type { Metric, MetricFamily } from "../shared/node/observe/metrics.ts";
export type { NodeRecorder } from "../shared/node/observe/recorder.ts";
export type {
  Clock,
  ExchangeBody,
  Host,
  Timer,
  Transport,
  TransportFailure,
  TransportReply,
} from "../shared/node/ports.ts";
export { TransportError } from "../shared/node/ports.ts";
export type { Command, TextCommand } from "../shared/node/state-machine/command.ts";
export type { StateMachine, StateTables } from "../shared/node/state-machine/state-machine.ts";
export type { Refusal } from "../shared/protocol/refusal.ts";
export { refusal } from "../shared/protocol/refusal.ts";
export type { LogEntry, Origin, Payload } from "../shared/storage/entry.ts";
export type { DurableStorage } from "../shared/storage/port.ts";
