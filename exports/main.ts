/**
 * The parts that applications need on every platform: state machines, commands and errors. Other parts have their own entry
 * points.
 *
 * @module raft-lite
 */

export { RaftLiteError } from "../shared/errors.ts";
export type { Health, NodeStatus } from "../shared/health/status.ts";
export type { EmbeddedNode } from "../shared/node/embedded-node.ts";
export type {
  CommandHandler,
  CommandMakers,
  DefinedStateMachine,
  MemoryStateMachine,
  NewerCommand,
  NoReads,
  ReadHandler,
  ReadMakers,
  StateMachineDefinition,
} from "../shared/programs/define-state-machine.ts";
export { defineStateMachine } from "../shared/programs/define-state-machine.ts";
export type { CommandMoment, Moment } from "../shared/programs/deterministic-run.ts";
export type {
  DefinedObject,
  ObjectDefinition,
  ObjectHandler,
} from "../shared/programs/objects/define-object.ts";
export { defineObject } from "../shared/programs/objects/define-object.ts";
export type { Migration } from "../shared/programs/objects/object-program.ts";
export type { ArgumentSchema } from "../shared/programs/objects/schemas.ts";
export type { LogIndex } from "../shared/raft/types.ts";
export type { CommandOutcome, RequestOptions } from "../shared/replica/requests.ts";
export type { Command, TextCommand } from "../shared/replica/state-machine/command.ts";
export type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
export type { LogEntry } from "../shared/storage/entry.ts";
export type { DurableStorage } from "../shared/storage/port.ts";
export type { StateTables } from "../shared/storage/table-names.ts";
