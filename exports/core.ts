/**
 * Consensus as a pure state machine: it receives one event at a time and returns the work for its host to do. It has no
 * I/O, clock, timer or randomness of its own, and no dependencies.
 *
 * @module raft-lite/core
 */

export type { RaftSettings } from "../shared/raft/core.ts";
export type { RestoredState } from "../shared/raft/raft.ts";
export { Raft } from "../shared/raft/raft.ts";
export type {
  AppendEntries,
  AppendEntriesRange,
  AppendEntriesResponse,
  CampaignCause,
  Configuration,
  Entry,
  EntryKind,
  EntryRange,
  HardState,
  LogIndex,
  Member,
  Message,
  NodeId,
  OpenSlot,
  OutgoingMessage,
  Persist,
  Proposal,
  ProposeRefusal,
  RaftEvent,
  RaftTrace,
  RaftView,
  ReadIndexRequest,
  ReadIndexResponse,
  ReadOutcome,
  RequestVote,
  RequestVoteResponse,
  RoleName,
  Slot,
  StepDownCause,
  StepResult,
  Term,
  TermRun,
  TimeoutNow,
  Work,
} from "../shared/raft/types.ts";
