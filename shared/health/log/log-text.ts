import { isDurableObjectAddress } from "../../protocol/durable-object-base.ts";
import type { StepDownCause } from "../../raft/types.ts";
import type { AwaitedPeer, NodeEvent } from "../../replica/observe/events.ts";
import { plural } from "../../text/plural.ts";
import { printable } from "../../text/printable.ts";
import { sizeText } from "../../text/size-text.ts";
import { contradictionText, lostEntriesText, oldProgramText } from "./log-problem.ts";

type LoggedTrace = NodeEvent["trace"];

const DETAILS: ReadonlySet<LoggedTrace["type"]> = new Set([
  "appended",
  "committed",
  "configuration",
  "pre-candidate",
  "stopping",
  "term",
  "vote-granted",
  "vote-refused",
]);

/** Whether an event is shown with `--verbose` only. */
export function isDetail(trace: LoggedTrace): boolean {
  // In the lab's log format a follower prints no commit line, only the "Apply" line that follows.
  if (trace.type === "entry-committed") return !trace.leader;
  return trace.type === "vote-received" ? trace.preVote : DETAILS.has(trace.type);
}

const SERVED = {
  peers: "protected: serves only this machine and its peers",
  tokens: "serves clients that have a token",
  everyone: "serves everyone who can reach it",
} as const;

/** Log lines truncate commands to this length, because a command may be a megabyte long. */
const MAX_COMMAND_LENGTH = 1000;

const STEP_DOWN_CAUSES: Readonly<Record<StepDownCause, string>> = {
  "higher-term": "saw a higher term",
  "no-quorum": "lost contact with the majority",
  "storage-stalled": "disk sync stalled",
  removed: "removed from the cluster",
};

/**
 * Returns the log line for one event at node `id`. Lines that the course lab specifies keep the lab's exact wording.
 * Pre-votes are worded differently from elections.
 */
export function logText(id: string, trace: LoggedTrace): string {
  return printable(rawText(id, trace));
}

function rawText(id: string, trace: LoggedTrace): string {
  const node = `[Node ${id}]`;
  const leader = `[Leader ${id}]`;
  switch (trace.type) {
    case "started":
      return `${node} Started${portsText(trace)}${trace.serves ? ` (${SERVED[trace.serves]})` : ""}${storedText(trace)}`;
    case "resumed": {
      const state = `term ${trace.term}, ${plural(trace.entries, "entry", "entries")}`;
      // The JSON field `advice` keeps its released spelling.
      const advice = trace.advice ? `. ${trace.advice.replace("CTRL+C", "Ctrl+C")}` : "";
      return `${node} Resumes from ${trace.directory} (${state})${advice}`;
    }
    case "stopping":
      return `${node} Stopping`;
    case "stopped":
      return `${node} Stopped`;
    case "links":
      return `${node} ${trace.isCutOff ? "Cut off from" : "Reconnected to"} the other nodes`;
    case "candidate":
      return `${node} Timeout → Candidate (term ${trace.term})`;
    case "candidacy-cause":
      return `${node} ${candidacyCause(trace)}`;
    case "pre-candidate":
      return `${node} Starting a pre-vote (term ${trace.term}, ${trace.cause})`;
    case "vote-received":
      if (trace.preVote) return `${node} Pre-vote received from ${trace.from} (term ${trace.term})`;
      return `${node} Vote received from ${trace.from}`;
    case "vote-granted":
      return `${node} ${trace.preVote ? "Granted a pre-vote to" : "Voted for"} ${trace.to} (term ${trace.term})`;
    case "vote-refused":
      return `${node} ${trace.preVote ? "Denied a pre-vote" : "Denied a vote"} to ${trace.to} (term ${trace.term}, ${trace.reason})`;
    case "leader":
      return `${node} Became Leader (term ${trace.term})`;
    case "follows":
      return `${node} Follows ${trace.leader} (term ${trace.term})`;
    case "term":
      return `${node} Term ${trace.term}`;
    case "stepped-down":
      return `${node} Stepped down: ${STEP_DOWN_CAUSES[trace.cause]} (term ${trace.term})`;
    case "follower-lost-entries":
      return `${leader} ${lostEntriesText(trace.peer)} (Raft index ${trace.index})`;
    case "committed-contradicted":
      return `${node} ${contradictionText(trace.leader)} (term ${trace.term})`;
    case "transfer-started":
      return `${leader} Transferring leadership to ${trace.to}`;
    case "transfer-aborted":
      return `${leader} Aborted the leadership transfer to ${trace.to}`;
    case "peer-lost":
      return `${node} Lost the connection to leader ${trace.peer}`;
    case "late-wake":
      return `${node} Timer fired ${Math.round(trace.lateMs)} ms late`;
    case "quiet":
      return `${node} Idle: quiescing until the next request (term ${trace.term})`;
    case "gave-up":
      return `${node} No leader found: quiescing until the next request (term ${trace.term})`;
    case "awake":
      return `${node} Active again (term ${trace.term})`;
    case "truncated":
      return `${node} Dropped uncommitted entries that conflict with the leader's log (Raft index ${trace.from} to ${trace.last})`;
    case "configuration": {
      const names = trace.configuration.slots.map((slot) => slot.id ?? `(${slot.address})`);
      return `${node} Members ${names.join(" ")} (Raft index ${trace.index})`;
    }
    case "appended":
      return `${node} Appended Raft index ${trace.first} to ${trace.last} (term ${trace.term})`;
    case "committed":
      return `${node} Committed up to Raft index ${trace.index}`;
    case "entry-appended": {
      const cmd = commandText(trace);
      if (trace.leader) return `${leader} Append log entry ${cmd}`;
      return `${node} Append log ${JSON.stringify({ term: trace.term, cmd })}`;
    }
    case "entry-committed":
      return `${trace.leader ? leader : node} Entry committed (index=${trace.ordinal})`;
    case "entry-applied":
      return `${node} Apply → ${commandText(trace)}`;
    case "program-failed":
      return `${node} ${trace.what} failed: ${trace.error.replaceAll(/\s*\n\s*/g, " ")}`;
    case "state-not-stored":
      return `${node} Cannot store the state, so the whole log is kept and replayed at every start: ${trace.reason}`;
    case "tables-not-copied":
      return `${node} Cannot copy the state's tables, so log compaction, snapshots and backups are disabled: ${trace.reason}`;
    case "program-too-old":
      return `${node} ${oldProgramText(trace.problem)}`;
    case "joining":
      return `${node} Joining the cluster${trace.lag === null ? "" : `: ${trace.lag} entries behind`}`;
    case "joined":
      return `${node} Joined the cluster as a ${trace.role}`;
    case "snapshot-begun":
      return `${node} Receiving a snapshot from ${trace.from}, which has compacted entry ${trace.after + 1}`;
    case "snapshot-not-sent":
      return `${node} Cannot send a snapshot to ${trace.to}: ${trace.problem}`;
    case "snapshot-failed":
      return `${node} Restarting the snapshot transfer: ${trace.problem}`;
    case "snapshot-taken":
      return `${node} Installed a snapshot up to entry ${trace.index}`;
    case "peer-unreached":
      return `${node} Cannot reach ${trace.peer ?? "a peer"}: ${isDurableObjectAddress(trace.address) ? "it" : trace.address} ${trace.problem}`;
    case "peer-reached":
      return `${node} Reconnected to ${peerAt(trace.peer, trace.address)}`;
    case "no-majority":
      return `${node} Waiting for a majority: ${awaitedText(trace.peers)}`;
    case "disk":
      return `${node} ${diskText(trace)}`;
    case "notice":
    case "recording":
    case "refused":
      return `${node} ${trace.message}`;
  }
}

function commandText(trace: { readonly cmd: string; readonly summary?: string | null }): string {
  return shorten(trace.summary ?? trace.cmd);
}

/** Truncates a command's text for a log line. */
export function shorten(cmd: string): string {
  return cmd.length <= MAX_COMMAND_LENGTH
    ? cmd
    : `${cmd.slice(0, MAX_COMMAND_LENGTH)}… (${cmd.length} characters)`;
}

function candidacyCause({ cause, leader }: Extract<LoggedTrace, { type: "candidacy-cause" }>): string {
  const name = leader === null ? "The leader" : `Leader ${leader}`;
  switch (cause) {
    case "peer-lost":
      return `${name} is gone: its port refuses connections`;
    case "transfer":
      return `${name} hands over`;
    case "wake":
      return "No active leader: starting an election without waiting for the timeout";
    case "founding":
      return "Bootstrapping a new cluster";
  }
}

function diskText({ isFull, used, quota, free }: Extract<LoggedTrace, { type: "disk" }>): string {
  const sizes = `${sizeText(used)} of ${sizeText(quota)} used, ${sizeText(free)} free`;
  return isFull
    ? `The disk is nearly full (${sizes}): new values are refused`
    : `Disk space is available again (${sizes}): new values are accepted`;
}

/** A Durable Object starts whenever the platform loads it, which does not mean that it had crashed. */
function storedText({ stored }: Extract<LoggedTrace, { readonly type: "started" }>): string {
  if (stored === undefined) return "";
  const leader = stored.leader === null ? "" : `, leader ${stored.leader}`;
  return ` from storage, after an idle period or a restart (term ${stored.term}${leader})`;
}

function portsText({ port, clientPort }: Extract<LoggedTrace, { readonly type: "started" }>): string {
  if (port === null) return "";
  return ` on port ${port}${clientPort === undefined ? "" : `, for clients on port ${clientPort}`}`;
}

/** Lists the peers with their problems, as in `B at http://… refuses connections, C at http://… does not answer`. */
export function awaitedText(peers: readonly AwaitedPeer[]): string {
  return peers.map(({ id, address, problem }) => `${peerAt(id, address)} ${problem}`).join(", ");
}

/** Omits a Durable Object's placeholder address, which is not a real URL. */
function peerAt(id: string | null, address: string): string {
  return `${id ?? "a peer"}${isDurableObjectAddress(address) ? "" : ` at ${address}`}`;
}
