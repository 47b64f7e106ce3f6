import type { RaftSettings } from "../../../shared/raft/core.ts";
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
  ReadOutcome,
} from "../../../shared/raft/types.ts";
import type { Image } from "../../shared/raft/support/disk.ts";
import { afterStart, afterWrite, restoredFrom, written } from "../../shared/raft/support/disk.ts";
import { configurationEntry, configurationOf, settingsFor } from "../../shared/raft/support/settings.ts";

/** The core under examination: the shipping one, or a mutant of it. */
export type Core = typeof Raft;

/** D and E take part only in the scopes that give them an opening. */
export const ids: readonly NodeId[] = ["A", "B", "C", "D", "E"];

/** No randomness: timeouts are fixed, and the explorer tries every order in which they can fire. */
const settings = { electionTimeoutMinMs: 500, electionTimeoutMaxMs: 500 };
const timeoutMs = 500;

/** The immutable state of one node and its disk. Each event produces a new value. */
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
  /** Set for a replaced instance that still runs. Only the first `writes` of its pending writes can become durable. */
  readonly replaced?: { readonly writes: number };
}

export interface Outcome {
  readonly local: Local;
  readonly sent: readonly Message[];
  readonly reads?: readonly ReadOutcome[];
}

/** A node's initial state. The first entry, of term 1, is the configuration. */
export interface Opening {
  readonly term: number;
  readonly votedFor: NodeId | null;
  readonly log: readonly number[];
  /** The entries that are configurations, by index. Absent: the first entry names A, B and C. */
  readonly configurations?: Readonly<Record<number, Configuration>>;
  /** In a hibernating cluster: the stored leader of the term. The node is then quiesced. */
  readonly leader?: NodeId;
}

/** What a node finds in its storage when it starts again. */
export interface Restart {
  /** This many of the writes in flight reached the disk. */
  readonly kept: number;
  readonly quiet: boolean;
  /** The stored commit index is the newest possible one. Otherwise it is the oldest. */
  readonly knowsCommit: boolean;
}

export function open(core: Core, id: NodeId, opening: Opening, hibernates: boolean): Local {
  const { term, votedFor, configurations = { 1: configurationOf(["A", "B", "C"]) } } = opening;
  const log = opening.log.map((entryTerm, i): Entry => {
    const configuration = configurations[i + 1];
    if (configuration !== undefined) return configurationEntry(i + 1, entryTerm, configuration);
    return { index: i + 1, term: entryTerm, kind: "noop", size: 64 };
  });
  const leader = opening.leader === undefined ? undefined : { id: opening.leader, starts: 0 };
  const image = { hardState: { term, votedFor }, log, leader };
  return started(core, settingsFor(id, { ...settings, hibernates }), image, 1, leader !== undefined).local;
}

function started(Core: Core, settings: RaftSettings, stored: Image, commit: number, quiet: boolean): Outcome {
  const image = afterStart(stored);
  const restored = { ...restoredFrom(image, Math.min(commit, image.log.length)), quiet };
  const core = Core.restore(settings, restored, 1, 0);
  return doWork({ id: settings.id, core, now: 0, deadline: 0, log: image.log, image, pending: [], held: [] });
}

/** A power failure or an eviction, and a restart. */
export function crash(core: Core, local: Local, { kept, quiet, knowsCommit }: Restart): Outcome {
  const image = local.pending.slice(0, kept).reduce(afterWrite, local.image);
  const known = Math.min(local.core.view().commitIndex, local.core.durableIndex);
  return started(core, local.core.settings, image, knowsCommit ? Math.max(1, known) : 1, quiet);
}

/**
 * Returns the old instance that keeps running after its successor has read the storage, which holds `kept` of its pending
 * writes.
 */
export function replaced(local: Local, kept: number): Local {
  return { ...local, replaced: { writes: kept } };
}

/** How many of the writes in flight can still complete. */
export function completableWrites({ replaced, pending }: Local): number {
  return replaced?.writes ?? pending.length;
}

/** Steps the core through events of one turn and does its work. */
function turn(local: Local, now: number, ...events: readonly RaftEvent[]): Outcome {
  const core = local.core.clone();
  for (const event of events) core.step(event, now);
  return doWork({ ...local, core, now });
}

function doWork(local: Local): Outcome {
  const work = local.core.takeWork();
  const { reads } = work;
  // These events indicate a bug, because no disk in the model loses durable data.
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
  const next: Local = { ...local, deadline: work.deadline, log, pending };
  // Nothing to wait for: every write handed out so far is durable.
  if (pending.length === 0) return { local: next, sent: [...sent, ...after], reads };
  const waiting = after.map((message) => ({ writes: pending.length, message }));
  return { local: { ...next, held: [...local.held, ...waiting] }, sent, reads };
}

/** Completes the oldest pending write. */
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
    ...(local.replaced && { replaced: { writes: local.replaced.writes - 1 } }),
  };
  const outcome = turn(after, local.now, { type: "persisted", number: done.number });
  return { ...outcome, sent: [...due.map(({ message }) => message), ...outcome.sent] };
}

/**
 * A message arrives. A vote request arrives only after the voter's leader has timed out. An earlier one would be
 * refused, which adds no interesting state.
 */
export function receive(local: Local, message: Message): Outcome {
  if (message.type !== "RequestVote") return turn(local, local.now, { type: "message", message });
  return turn(awake(local), local.now + timeoutMs, { type: "message", message });
}

/** A quiesced follower wakes, and the probe of its leader is lost. */
function awake(local: Local): Local {
  const { quiet, role } = local.core;
  return quiet && role !== "Leader" ? turn(local, local.now, { type: "wake" }).local : local;
}

/**
 * The node's deadline passes: a leader sends a heartbeat, any other node starts a pre-vote. A late wake is postponed,
 * and served the next time. A quiesced node has no deadline, and is woken instead.
 */
export function timeout(local: Local): Outcome {
  if (local.core.quiet) return turn(local, local.now, { type: "wake" });
  const outcome = turn(local, Math.max(local.now, local.deadline), { type: "deadline" });
  const late = outcome.local.now - local.deadline > 100;
  return late ? turn(outcome.local, outcome.local.deadline, { type: "deadline" }) : outcome;
}

/**
 * The node campaigns. Pre-votes are always granted: Raft's safety does not depend on them, and a response to one may be
 * arbitrarily old.
 */
export function campaign(local: Local): Outcome {
  const asked = timeout(awake(local)).local;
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

/** Proposes a command. `data` distinguishes it from other commands with the same index and term. */
export function propose(local: Local, data?: string): Outcome {
  return turn(local, local.now, { type: "propose", proposals: [{ size: 0, data }] });
}

/** The read's id is the highest index that was committed when it began. So its answer can be checked by itself. */
export function read(local: Local, committed: number): Outcome {
  return turn(local, local.now, { type: "read", readId: committed });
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
