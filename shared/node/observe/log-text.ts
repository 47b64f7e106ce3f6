import type { StepDownCause } from "../../raft/types.ts";
import { plural } from "../../text/plural.ts";
import { printable } from "../../text/printable.ts";
import { sizeText } from "../../text/size-text.ts";
import type { AwaitedPeer, NodeEvent } from "./events.ts";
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

/** Log lines truncate commands to this length, because a command may be a megabyte long. */
const MAX_COMMAND_LENGTH = 1000;

const STEP_DOWN_CAUSES: Readonly<Record<StepDownCause, string>> = {
  "higher-term": "a higher term was seen",
  "no-quorum": "no majority answers",
  "storage-stalled": "the disk does not answer",
  removed: "it was removed",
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
      return `${node} Started${portsText(trace)}`;
    case "resumed": {
      const state = `term ${trace.term}, ${plural(trace.entries, "entry", "entries")}`;
      return `${node} Resumes from ${trace.directory} (${state})${trace.advice ? `. ${trace.advice}` : ""}`;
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
      return `${node} Asks whether an election would succeed (term ${trace.term}, ${trace.cause})`;
    case "vote-received":
      if (trace.preVote) return `${node} ${trace.from} would vote for it (term ${trace.term})`;
      return `${node} Vote received from ${trace.from}`;
    case "vote-granted":
      return `${node} ${trace.preVote ? "Would vote" : "Votes"} for ${trace.to} (term ${trace.term})`;
    case "vote-refused":
      return `${node} ${trace.preVote ? "Would not vote" : "Does not vote"} for ${trace.to} (term ${trace.term}, ${trace.reason})`;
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
      return `${leader} Hands over to ${trace.to}`;
    case "transfer-aborted":
      return `${leader} Gave up handing over to ${trace.to}`;
    case "peer-lost":
      return `${node} Lost its leader ${trace.peer}`;
    case "late-wake":
      return `${node} Woke up ${Math.round(trace.lateMs)} ms late`;
    case "quiet":
      return `${node} Quiet until it is needed (term ${trace.term})`;
    case "gave-up":
      return `${node} No leader was found: quiet until it is needed (term ${trace.term})`;
    case "awake":
      return `${node} Awake (term ${trace.term})`;
    case "truncated":
      return `${node} Dropped uncommitted entries that conflict (Raft index ${trace.from} to ${trace.last})`;
    case "configuration": {
      const names = trace.configuration.slots.map((slot) => slot.id ?? `(${slot.address})`);
      return `${node} Members ${names.join(" ")} (Raft index ${trace.index})`;
    }
    case "appended":
      return `${node} Log has Raft index ${trace.first} to ${trace.last} (term ${trace.term})`;
    case "committed":
      return `${node} Commit reaches Raft index ${trace.index}`;
    case "entry-appended": {
      const cmd = shorten(trace.cmd);
      if (trace.leader) return `${leader} Append log entry ${cmd}`;
      return `${node} Append log ${JSON.stringify({ term: trace.term, cmd })}`;
    }
    case "entry-committed":
      return `${trace.leader ? leader : node} Entry committed (index=${trace.ordinal})`;
    case "entry-applied":
      return `${node} Apply → ${shorten(trace.cmd)}`;
    case "program-failed":
      return `${node} ${trace.what} failed: ${trace.error.replaceAll(/\s*\n\s*/g, " ")}`;
    case "state-not-stored":
      return `${node} The state cannot be stored, so the log is kept and applied again at every start: ${trace.reason}`;
    case "tables-not-copied":
      return `${node} The state's tables cannot be copied, so the log is not shortened and there is no snapshot or backup: ${trace.reason}`;
    case "program-too-old":
      return `${node} ${oldProgramText(trace.problem)}`;
    case "joining":
      return `${node} Joins the cluster${trace.lag === null ? "" : `: ${trace.lag} entries are missing`}`;
    case "joined":
      return `${node} Has joined the cluster as a ${trace.role}`;
    case "snapshot-begun":
      return `${node} Reads a snapshot from ${trace.from}, which no longer has entry ${trace.after + 1}`;
    case "snapshot-not-sent":
      return `${node} Cannot send a snapshot to ${trace.to}: ${trace.problem}`;
    case "snapshot-failed":
      return `${node} Begins the snapshot anew: ${trace.problem}`;
    case "snapshot-taken":
      return `${node} Took in the snapshot, up to entry ${trace.index}`;
    case "peer-unreached":
      return `${node} Cannot reach ${trace.peer ?? "a peer"}: ${trace.address} ${trace.problem}`;
    case "peer-reached":
      return `${node} Reached ${trace.peer ?? "a peer"} again at ${trace.address}`;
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
      return "No leader was found after the quiet time";
    case "founding":
      return "No listed node has a cluster yet: the wait for a leader is cut short";
  }
}

function diskText({ isFull, used, quota, free }: Extract<LoggedTrace, { type: "disk" }>): string {
  const sizes = `${sizeText(used)} of ${sizeText(quota)} used, ${sizeText(free)} free`;
  return isFull
    ? `The disk is nearly full (${sizes}): new values are refused`
    : `The disk has room for new values again (${sizes})`;
}

function portsText({ port, clientPort }: Extract<LoggedTrace, { readonly type: "started" }>): string {
  if (port === null) return "";
  return ` on port ${port}${clientPort === undefined ? "" : `, for clients on port ${clientPort}`}`;
}

/** Lists the peers with their problems, as in `B at http://… refuses connections, C at http://… does not answer`. */
export function awaitedText(peers: readonly AwaitedPeer[]): string {
  return peers.map(({ id, address, problem }) => `${id ?? "a peer"} at ${address} ${problem}`).join(", ");
}
