import type { StoredLeader } from "../../../../shared/raft/hibernation.ts";
import { Raft } from "../../../../shared/raft/raft.ts";
import type {
  AppendEntriesRange,
  Entry,
  Message,
  NodeId,
  OutgoingMessage,
  RaftEvent,
  StepResult,
  Work,
} from "../../../../shared/raft/types.ts";
import { restoredFrom } from "./disk.ts";
import { ack, preVoteReply, self, voteReply } from "./messages.ts";
import type { SettingOverrides } from "./settings.ts";
import { configurationEntry, configurationOf, entriesOf, settingsFor } from "./settings.ts";

export interface SoloOptions {
  /** The other members. */
  readonly peers?: readonly NodeId[];
  /** Terms of the log, from index 1; the first entry is the configuration. */
  readonly log?: readonly number[];
  readonly term?: number;
  readonly votedFor?: NodeId;
  readonly commit?: number;
  /** The cluster version. Default: 1. */
  readonly level?: number;
  readonly settings?: SettingOverrides;
  readonly seed?: number;
  /** Whether the node was quiesced before this start. */
  readonly quiet?: boolean;
  /** The leader that the node has stored for its current term. */
  readonly leader?: StoredLeader;
}

/** A single Raft core whose peers, disk and clock are played by the test. */
export class Solo {
  readonly core: Raft;
  now = 0;
  /** The Raft instance's output for the latest event, like etcd's `Ready`. */
  work: Work;
  result: StepResult = { accepted: true, first: 0, term: 0 };
  #issued = 0;

  constructor(options: SoloOptions = {}) {
    const { peers = ["A", "B"], log = [1], term = log.at(-1) ?? 0, votedFor = null, commit = 0 } = options;
    const { level } = options;
    const configuration = { ...configurationOf([self, ...peers]), ...(level !== undefined && { level }) };
    const entries: Entry[] = entriesOf(log).map((entry) =>
      entry.index === 1 ? configurationEntry(1, entry.term, configuration) : entry,
    );
    this.core = Raft.restore(
      settingsFor(self, options.settings),
      {
        ...restoredFrom({ hardState: { term, votedFor }, log: entries, leader: options.leader }, commit),
        quiet: options.quiet ?? false,
      },
      options.seed ?? 1,
      0,
    );
    this.work = this.core.takeWork();
  }

  step(...events: readonly RaftEvent[]): Work {
    for (const event of events) this.result = this.core.step(event, this.now);
    this.work = this.core.takeWork();
    this.#issued = this.work.persist?.number ?? this.#issued;
    return this.work;
  }

  receive(...messages: readonly Message[]): Work {
    return this.step(...messages.map((message) => ({ type: "message", message }) as const));
  }

  propose(count = 1): Work {
    return this.step({
      type: "propose",
      proposals: Array.from({ length: count }, () => ({ size: 36, data: "x" })),
    });
  }

  /** Reports all pending writes as durable. */
  persist(): Work {
    return this.step({ type: "persisted", number: this.#issued });
  }

  /** Advances the clock to the Raft instance's deadline, and fires its timer. */
  timeout(): Work {
    this.now = this.work.deadline;
    return this.step({ type: "deadline" });
  }

  sleep(ms: number): void {
    this.now += ms;
  }

  get view() {
    return this.core.view();
  }
}

/** A candidate that has only its own vote. */
export function candidate(options: SoloOptions = {}): Solo {
  const solo = new Solo(options);
  solo.timeout();
  const next = solo.view.term + 1;
  for (const id of options.peers ?? ["A", "B"]) {
    if (solo.view.role === "Candidate") break;
    solo.receive(preVoteReply(id, next, true));
  }
  solo.persist();
  return solo;
}

/** A leader whose first entry is durable on its own disk and, if `settled`, on every follower's. */
export function leader(options: SoloOptions = {}, settled = true): Solo {
  const peers = options.peers ?? ["A", "B"];
  const solo = candidate(options);
  for (const id of peers) {
    if (solo.view.role === "Leader") break;
    solo.receive(voteReply(id, solo.view.term, true));
  }
  solo.persist();
  if (settled) for (const id of peers) solo.receive(ack(id, solo.view.term, solo.view.lastIndex));
  return solo;
}

export function sent<Type extends OutgoingMessage["type"]>(
  work: Work,
  type: Type,
  to?: NodeId,
): Extract<OutgoingMessage, { type: Type }>[] {
  return of(work.send, type, to);
}

/** Returns the messages of one type that wait for the disk. */
export function held<Type extends OutgoingMessage["type"]>(
  work: Work,
  type: Type,
  to?: NodeId,
): Extract<OutgoingMessage, { type: Type }>[] {
  return of(work.sendAfter, type, to);
}

function of<Type extends OutgoingMessage["type"]>(
  messages: readonly OutgoingMessage[],
  type: Type,
  to?: NodeId,
): Extract<OutgoingMessage, { type: Type }>[] {
  return messages.filter(
    (message): message is Extract<OutgoingMessage, { type: Type }> =>
      message.type === type && (to === undefined || message.to === to),
  );
}

/** Formats each AppendEntries as its prevLogIndex and its range of entries. */
export function spans(messages: readonly AppendEntriesRange[]): string[] {
  return messages.map(({ prevLogIndex, range }) =>
    range.last < range.first ? `${prevLogIndex}` : `${prevLogIndex}: ${range.first}..${range.last}`,
  );
}
