import type { Entry, Message } from "../../shared/raft/types.ts";
import { printable } from "../../shared/text/printable.ts";
import { shortened } from "../words.ts";
import type { Packet } from "./network.ts";

export function entryName({ index, kind, data, configuration }: Entry): string {
  if (kind === "command") return printable(String(data));
  if (configuration === undefined) return "no-op";
  const { slots, learners: [learner] = [], removed: [gone] = [] } = configuration;
  if (learner === undefined) return index === 1 ? "members" : `voters ${slots.map(({ id }) => id).join("")}`;
  return gone === undefined ? `learner ${learner.id}` : `remove ${gone.id}`;
}

/** Returns a message's label in the picture, or null for a heartbeat or its response, which are drawn as dots. */
export function wordOf({ message, isReceipt }: Packet): string | null {
  switch (message.type) {
    case "RequestVote":
      return message.preVote ? "pre-vote?" : "vote?";
    case "RequestVoteResponse":
      return `${message.preVote ? "pre-vote: " : ""}${message.voteGranted ? "yes" : "no"}`;
    case "AppendEntries": {
      const [entry, ...more] = message.entries;
      if (entry === undefined) return null;
      if (more.length > 0) return `${more.length + 1} entries`;
      return entry.kind === "configuration"
        ? "members"
        : shortened(entryName(entry).replace(/^SET\s+/i, ""), 10);
    }
    case "AppendEntriesResponse":
      return message.success ? (isReceipt ? "saved" : null) : "refused";
    default:
      return message.type;
  }
}

export function packetName(packet: Packet): string {
  const { from, to, type } = packet.message;
  return `${from} to ${to}: ${wordOf(packet) ?? (type === "AppendEntries" ? "heartbeat" : "heartbeat response")}`;
}

const MEANINGS: Readonly<Record<string, string>> = {
  term: "",
  candidateId: "the node requesting the vote",
  lastLogIndex: "where its log ends",
  lastLogTerm: "the term of that entry",
  preVote: "a trial vote that does not change any state",
  voteGranted: "",
  leaderId: "",
  prevLogIndex: "the entry before the new ones",
  prevLogTerm: "the expected term of that entry",
  entries: "",
  leaderCommit: "how far the follower may commit, which can be below the leader's commit index",
  success: "true only if the logs match at prevLogIndex",
  matchIndex: "the last matching entry",
  conflictIndex: "where the logs might match",
  conflictTerm: "the term of the follower's entry there",
};

/** Returns the fields to show for a message: those of the Raft paper, and the conflict hints that speed up catching up. */
export function fieldsOf(message: Message): [name: string, value: string, meaning: string][] {
  const isAnswer = message.type === "AppendEntriesResponse";
  const unused = !isAnswer
    ? []
    : ["prevLogIndex", ...(message.success ? ["conflictIndex", "conflictTerm"] : ["matchIndex"])];
  const entryText = (entry: Entry) => `#${entry.index} ${entryName(entry)} (term ${entry.term})`;
  return Object.entries(message)
    .filter(([name]) => name in MEANINGS && !unused.includes(name))
    .map(([name, value]) => [
      name,
      Array.isArray(value) ? value.map(entryText).join(", ") || "none" : String(value),
      MEANINGS[name]!,
    ]);
}
