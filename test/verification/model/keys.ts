import type { LeaderState, RaftState } from "../../../shared/raft/core.ts";
import type { Entry, Message, NodeId } from "../../../shared/raft/types.ts";
import type { Local } from "./local.ts";
import { nameOf } from "./promises.ts";

/**
 * State keys: two states with the same key are explored once. A key is a text under a renaming of the nodes. It omits
 * what does not affect the search: times (the explorer chooses the order), rounds (there are no reads, and no disk
 * loses entries, unless a key says otherwise), sizes and limits (never reached).
 */

export type Rename = (id: NodeId) => NodeId;

const terms = (entries: readonly Entry[]) => entries.map(entryKey).join("");
const name = (rename: Rename, id: NodeId | null) => (id === null ? "-" : rename(id));
const names = (rename: Rename, all: readonly NodeId[]) => all.map(rename).sort().join("");

/** The first entry is the same everywhere. Later configurations occur only where no node is renamed. */
function entryKey(entry: Entry): string {
  const { index, term, configuration } = entry;
  if (configuration === undefined || index === 1) return nameOf(entry);
  const { slots, learners = [] } = configuration;
  return `${term}${JSON.stringify([slots, learners], ["id", "replaces", "stays"])}`;
}

/**
 * A node's key for scopes with membership changes. It adds the leader's rounds, which a removal depends on, and its
 * learners' progress.
 */
export function localKeyWithRounds(local: Local, rename: Rename): string {
  const { role } = JSON.parse(local.core.encode()) as RaftState;
  const key = `${localKey(local, rename)}|${local.held.map(({ message }) => roundOf(message))}`;
  if (role.type !== "leader") return key;
  const called = role.rollCall?.round ?? Number.POSITIVE_INFINITY;
  const answers = role.progress.map(({ ackedRound }) => ackedRound >= called);
  const catchUps = JSON.stringify(role.progress.map(({ catchUp }) => catchUp));
  return `${key}|${role.round},${called},${catchUps},${answers}`;
}

/**
 * A node's key for a hibernating cluster. It adds reads, stored leaders, and whether the node is quiesced or replaced. No node
 * is renamed.
 */
export function hibernatingKey(local: Local, rename: Rename): string {
  const { role, quiet, leaderStoredIn } = JSON.parse(local.core.encode()) as RaftState;
  const { image, pending, replaced } = local;
  const stored = [image.leader, leaderStoredIn, pending.map(({ leader }) => leader)];
  const confirmations = role.type === "leader" && [
    role.reads,
    role.progress.map(({ ackedRound, sentRound, matchRound }) => [ackedRound, sentRound, matchRound]),
  ];
  return localKeyWithRounds(local, rename) + JSON.stringify([quiet, replaced, stored, confirmations]);
}

export function messageKeyWithRound(message: Message, rename: Rename): string {
  return `${messageKey(message, rename)}#${roundOf(message)}`;
}

function roundOf(message: Message): number {
  return "round" in message ? message.round : 0;
}

/** The state of one node. */
export function localKey(local: Local, rename: Rename): string {
  const state = JSON.parse(local.core.encode()) as RaftState;
  const { hardState, log } = local.image;
  return [
    `${state.term}${name(rename, state.votedFor)}${name(rename, state.leader)}`,
    roleKey(state, rename),
    `${terms(local.log)}/${state.log.durableIndex}/${state.commitIndex}/${state.log.sizesFirst}`,
    `${hardState.term}${name(rename, hardState.votedFor)}${terms(log)}`,
    local.pending.map(({ hardState: hard, entries }) =>
      [
        hard ? `${hard.term}${name(rename, hard.votedFor)}` : "",
        entries[0]?.index ?? "",
        terms(entries),
      ].join("."),
    ),
    local.held.map(({ writes, message }) => `${writes}${messageKey(message, rename)}`),
  ].join("|");
}

function roleKey({ role }: RaftState, rename: Rename): string {
  switch (role.type) {
    case "follower":
      return "f";
    case "pre-candidate":
    case "candidate":
      return `${role.type}${names(rename, role.votes.granted)}/${names(rename, role.votes.refused)}`;
    case "leader":
      return `l${role.firstIndex}${transferKey(role, rename)}${progressKey(role, rename)}`;
  }
}

function transferKey({ transfer }: LeaderState, rename: Rename): string {
  return transfer === null ? "" : `${rename(transfer.to)}${transfer.sent}`;
}

function progressKey({ progress }: LeaderState, rename: Rename): string {
  return progress
    .map(
      ({ id, state, matchIndex, nextIndex, paused, inflight, sentCommit }) =>
        `${rename(id)}${state}${matchIndex},${nextIndex},${paused},${sentCommit},${inflight.map(({ last }) => last).join(".")}`,
    )
    .sort()
    .join(";");
}

export function messageKey(message: Message, rename: Rename): string {
  const head = `${rename(message.from)}${rename(message.to)}${message.term}`;
  switch (message.type) {
    case "RequestVote":
      return `${head}${message.preVote ? "p" : "v"}${message.leadershipTransfer ? "t" : ""}${message.lastLogTerm}.${message.lastLogIndex}`;
    case "RequestVoteResponse":
      return `${head}${message.preVote ? "P" : "V"}${message.requestTerm}${message.voteGranted}`;
    case "AppendEntries":
      return `${head}a${message.prevLogTerm}.${message.prevLogIndex}.${terms(message.entries)}.${message.leaderCommit}`;
    case "AppendEntriesResponse":
      return message.success
        ? `${head}s${message.matchIndex}`
        : `${head}r${message.prevLogIndex}.${message.conflictIndex}.${message.conflictTerm}`;
    case "ReadIndex":
      return `${head}i${message.readId}`;
    case "ReadIndexResponse":
      return `${head}I${message.readId}.${message.readIndex}`;
    default:
      return `${head}${message.type}`;
  }
}
