import { members } from "../../../shared/raft/quorum.ts";
import type { Raft } from "../../../shared/raft/raft.ts";
import type {
  Configuration,
  Entry,
  Message,
  NodeId,
  OutgoingMessage,
  Persist,
  RaftEvent,
} from "../../../shared/raft/types.ts";
import type { Image } from "../../shared/raft/support/disk.ts";
import { restoredFrom, written } from "../../shared/raft/support/disk.ts";
import { configurationEntry, configurationOf, settingsFor } from "../../shared/raft/support/settings.ts";

/** The core under examination: the shipping one, or a mutant of it. */
export type Core = typeof Raft;

/** D takes part only where members change. */
export const ids: readonly NodeId[] = ["A", "B", "C", "D"];

/** No randomness: timeouts are fixed, and the explorer tries every order in which they can fire. */
const settings = { electionTimeoutMinMs: 500, electionTimeoutMaxMs: 500 };
const timeoutMs = 500;

/** One node with its disk, as a value: every event makes another. */
export interface Local {
  readonly id: NodeId;
  readonly core: Raft;
  readonly now: number;
  readonly deadline: number;
  readonly log: readonly Entry[];
  readonly image: Image;
  /** Writes in flight, oldest first. */
  readonly pending: readonly Persist[];
  /** Messages that wait for this many of the writes in flight. */
  readonly held: readonly { readonly writes: number; readonly message: Message }[];
}

export interface Outcome {
  readonly local: Local;
  readonly sent: readonly Message[];
}

/** A node's initial state. The first entry, of term 1, is the configuration. */
export interface Opening {
  readonly term: number;
  readonly votedFor: NodeId | null;
  readonly log: readonly number[];
  /** The entries that are configurations, by index. Absent: the first entry names A, B and C. */
  readonly configurations?: Readonly<Record<number, Configuration>>;
}

export function open(core: Core, id: NodeId, opening: Opening): Local {
  const { term, votedFor, configurations = { 1: configurationOf(["A", "B", "C"]) } } = opening;
  const log = opening.log.map((entryTerm, i): Entry => {
    const configuration = configurations[i + 1];
    if (configuration !== undefined) return configurationEntry(i + 1, entryTerm, configuration);
    return { index: i + 1, term: entryTerm, kind: "noop", size: 64 };
  });
  return started(core, id, { hardState: { term, votedFor }, log });
}

function started(Core: Core, id: NodeId, image: Image): Local {
  const commitIndex = Math.min(1, image.log.length);
  const core = Core.restore(settingsFor(id, settings), restoredFrom(image, commitIndex), 1, 0);
  const { deadline } = core.takeWork();
  return { id, core, now: 0, deadline, log: image.log, image, pending: [], held: [] };
}

/** A power failure and a restart. `kept` of the writes in flight reached the disk. */
export function crash(core: Core, local: Local, kept: number): Local {
  let { image } = local;
  for (const persist of local.pending.slice(0, kept)) image = afterWrite(image, persist);
  return started(core, local.id, image);
}

function afterWrite(image: Image, persist: Persist): Image {
  return { hardState: persist.hardState ?? image.hardState, log: written(image.log, persist.entries) };
}

/** Steps the core through events of one turn and does its work. */
function turn(local: Local, now: number, ...events: readonly RaftEvent[]): Outcome {
  const core = local.core.clone();
  for (const event of events) core.step(event, now);
  const work = core.takeWork();
  // No disk of the model loses what was durable.
  const accused = work.trace.find(
    ({ type }) => type === "follower-lost-entries" || type === "committed-contradicted",
  );
  if (accused) throw new Error(`${local.id} reports ${JSON.stringify(accused)}`);
  const log = work.persist ? written(local.log, work.persist.entries) : local.log;
  const pending = work.persist ? [...local.pending, work.persist] : local.pending;
  const fill = (message: OutgoingMessage): Message => {
    if (message.type !== "AppendEntries") return message;
    const { range, upTo: _, ...rest } = message;
    return { ...rest, entries: log.slice(range.first - 1, range.last) };
  };
  const sent = work.send.map(fill);
  const after = work.sendAfter.map(fill);
  const next: Local = { ...local, core, now, deadline: work.deadline, log, pending };
  // Nothing to wait for: every write handed out so far is durable.
  if (pending.length === 0) return { local: next, sent: [...sent, ...after] };
  const waiting = after.map((message) => ({ writes: pending.length, message }));
  return { local: { ...next, held: [...local.held, ...waiting] }, sent };
}

/** The oldest write is done. */
export function persist(local: Local): Outcome {
  const [done, ...pending] = local.pending;
  if (done === undefined) throw new Error("no write is under way");
  const due = local.held.filter(({ writes }) => writes <= 1);
  const held = local.held.filter(({ writes }) => writes > 1);
  const after: Local = {
    ...local,
    image: afterWrite(local.image, done),
    pending,
    held: held.map(({ writes, message }) => ({ writes: writes - 1, message })),
  };
  const { local: next, sent } = turn(after, local.now, { type: "persisted", number: done.number });
  return { local: next, sent: [...due.map(({ message }) => message), ...sent] };
}

/**
 * A message arrives. A vote request arrives only after the voter's leader has timed out. An earlier one would be
 * refused, which adds no interesting state.
 */
export function receive(local: Local, message: Message): Outcome {
  const silent = message.type === "RequestVote" ? timeoutMs : 0;
  return turn(local, local.now + silent, { type: "message", message });
}

/**
 * The node's deadline passes: a leader sends a heartbeat, any other node starts a pre-vote. A late wake is postponed,
 * and served the next time.
 */
export function timeout(local: Local): Outcome {
  const outcome = turn(local, Math.max(local.now, local.deadline), { type: "deadline" });
  const late = outcome.local.now - local.deadline > 100;
  return late ? turn(outcome.local, outcome.local.deadline, { type: "deadline" }) : outcome;
}

/**
 * The node campaigns. Pre-votes are always granted: Raft's safety does not depend on them, and a response to one may be
 * arbitrarily old.
 */
export function campaign(local: Local): Outcome {
  const asked = timeout(local).local;
  const { term } = asked.core.view();
  const grant = (from: NodeId): RaftEvent => ({
    type: "message",
    message: {
      type: "RequestVoteResponse",
      from,
      to: local.id,
      term,
      requestTerm: term + 1,
      voteGranted: true,
      preVote: true,
    },
  });
  return turn(
    asked,
    asked.now,
    ...votersOf(asked.core.configuration)
      .filter((id) => id !== local.id)
      .map(grant),
  );
}

export function propose(local: Local): Outcome {
  return turn(local, local.now, { type: "propose", proposals: [{ size: 0 }] });
}

export function votersOf(configuration: Configuration | null): NodeId[] {
  return configuration === null ? [] : members(configuration).map(({ id }) => id);
}

export type MemberRequest = Extract<RaftEvent, { type: "join" | "remove" }>;

export function request(local: Local, event: MemberRequest): Outcome {
  return turn(local, local.now, event);
}

export function transfer(local: Local): Outcome {
  return turn(local, local.now, { type: "transfer" });
}
