/**
 * What programs around a cluster share, wherever they run: state machines, commands, errors. The parts that need more have
 * entries of their own.
 *
 * @module raft-lite
 */

export { RaftLiteError } from "../shared/errors.ts";
export type { CommandOutcome, Health, NodeStatus, RequestOptions } from "../shared/node/api.ts";
export type { DefinedObject, ObjectDefinition, ObjectHandler } from "../shared/node/objects/define-object.ts";
export { defineObject } from "../shared/node/objects/define-object.ts";
export type { Migration } from "../shared/node/objects/object-program.ts";
export type { ArgumentSchema } from "../shared/node/objects/schemas.ts";
export type { EmbeddedNode } from "../shared/node/requests/embedded-node.ts";
export type { Command, TextCommand } from "../shared/node/state-machine/command.ts";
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
} from "../shared/node/state-machine/define-state-machine.ts";
export { defineStateMachine } from "../shared/node/state-machine/define-state-machine.ts";
export type { CommandMoment, Moment } from "../shared/node/state-machine/deterministic-run.ts";
export type { StateMachine, StateTables } from "../shared/node/state-machine/state-machine.ts";
export type { LogIndex } from "../shared/raft/types.ts";
export type { LogEntry } from "../shared/storage/entry.ts";
export type { DurableStorage } from "../shared/storage/port.ts";
