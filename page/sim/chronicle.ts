import type { Entry, RaftTrace } from "../../shared/raft/types.ts";
import { CANDIDACIES, REFUSALS, STEPS_DOWN, votesText } from "../event-words.ts";
import type { FaultName, Sentence, TimelineEvent } from "../shown.ts";
import { listed, nodesNamed } from "../words.ts";
import { entryName, packetName } from "./names.ts";
import type { Packet } from "./network.ts";
import { DELAY_MS } from "./network.ts";
import type { SimNode } from "./sim-node.ts";

const MAX_TIMELINE_EVENTS = 300;
const MAX_NAMED = 3;

const FAULTS: Record<FaultName, Sentence> = {
  stop: ["crashes.", "Its log, term and vote remain on disk."],
  start: ["starts", "as a follower and loads its state from disk."],
  cut: ["is cut off.", "The node is running but cannot communicate with the others."],
  reconnect: ["is reconnected.", ""],
};

const TAMPERINGS = {
  delay: `is delayed by ${DELAY_MS} ms.`,
  drop: "is dropped.",
  repeat: "is sent twice.",
} as const;

/** Describes the events of a simulation, and checks that committed entries are never lost. */
export class Chronicle {
  /** The events so far, newest first. */
  readonly timeline: TimelineEvent[] = [];
  hidesPreVotes = false;
  /** Names an entry. A lesson whose log cells have no room for commands replaces this function. */
  nameOf = entryName;
  /** Describes the first committed entry that a node removed from its log. Null if no committed entry was lost. */
  lostWrite: string | null = null;
  readonly #now: () => number;
  readonly #node: (id: string) => SimNode;
  readonly #committed: Entry[] = [];
  /** For each node, the nodes that voted for it in its last candidacy. */
  readonly #voters = new Map<string, string[]>();
  #count = 0;

  constructor(now: () => number, node: (id: string) => SimNode) {
    this.#now = now;
    this.#node = node;
  }

  votersOf(id: string): readonly string[] {
    return this.#voters.get(id) ?? [];
  }

  faulted({ id }: SimNode, fault: FaultName): void {
    this.#add(0, FAULTS[fault], id);
  }

  tampered(how: keyof typeof TAMPERINGS, packet: Packet): void {
    this.#add(0, [`The message ${packetName(packet)}`, TAMPERINGS[how]]);
  }

  partitioned(groups: readonly (readonly string[])[]): void {
    const sides = `The groups are ${listed(groups.map((ids) => ids.join("")))}. They cannot reach each other.`;
    this.#add(0, groups.length > 1 ? ["The network splits.", sides] : ["The network heals.", ""]);
  }

  /** Records the committed entries of a starting node, because a scenario may begin with entries that are already committed. */
  restored({ entries, commitIndex }: SimNode): void {
    this.#committed.push(...entries.slice(this.#committed.length, commitIndex));
  }

  clear(): void {
    this.timeline.length = this.#committed.length = 0;
    this.#voters.clear();
  }

  traced(node: SimNode, trace: RaftTrace, dropped: readonly Entry[]): void {
    if (trace.type === "committed") this.committed(node, trace.index);
    if (trace.type === "candidate") this.#voters.set(node.id, []);
    if (trace.type === "vote-received" && !trace.preVote) this.#voters.get(node.id)?.push(trace.from);
    const sentence = trace.type === "truncated" ? this.#dropped(dropped) : this.#sentenceOf(node, trace);
    const term = "term" in trace ? trace.term : node.hardState.term;
    const isPreVote = trace.type === "pre-candidate" || (trace.type === "vote-refused" && trace.preVote);
    if (sentence !== null && !(isPreVote && this.hidesPreVotes))
      this.#add(isPreVote ? 0 : term, sentence, node.id);
  }

  committed({ id, entries, hardState, raft }: SimNode, index: number): void {
    const added = entries.slice(this.#committed.length, index);
    this.#committed.push(...added);
    const commands = added.filter(({ kind }) => kind === "command");
    if (commands.length === 0 || raft?.role !== "Leader") return;
    const isOwnTerm = added.at(-1)?.term === hardState.term;
    const why = commands.every(({ term }) => term === hardState.term)
      ? "A majority has a copy."
      : isOwnTerm
        ? `A majority has a later entry from term ${hardState.term}, which commits all earlier entries too.`
        : `A majority has a copy, but the entry is not from term ${hardState.term}, so this breaks Raft's rule.`;
    this.#add(
      hardState.term,
      [`commits ${this.#named(added.length > MAX_NAMED ? added : commands)}.`, why],
      id,
    );
  }

  #dropped(entries: readonly Entry[]): Sentence {
    const lost = entries.find(({ index, term }) => this.#committed[index - 1]?.term === term);
    if (lost === undefined)
      return [`drops ${this.#named(entries)}`, "to match the leader's log. No committed write is lost."];
    this.lostWrite ??= entryName(lost);
    return [`drops ${this.#named(entries)}`, "despite the commit. An acknowledged write is lost."];
  }

  #sentenceOf(node: SimNode, trace: RaftTrace): Sentence | null {
    switch (trace.type) {
      case "pre-candidate":
        return [
          "times out",
          `and asks whether it could win term ${trace.term}. This pre-vote does not change the term.`,
        ];
      case "candidate":
        return [
          "requests votes",
          `for term ${trace.term}: ${trace.cause === "timeout" && !this.hidesPreVotes ? "a majority has granted its pre-vote." : CANDIDACIES[trace.cause]}`,
        ];
      case "vote-granted":
        return trace.preVote
          ? null
          : [`votes for node ${trace.to}`, `in term ${trace.term}: ${this.#compared(trace.to, node)}`];
      case "vote-refused":
        return [
          `rejects ${trace.preVote ? "the pre-vote of " : ""}node ${trace.to}`,
          `for term ${trace.term}: ${trace.reason === "log-behind" ? this.#compared(trace.to, node) : trace.reason === "old-term" ? "that term has already begun." : REFUSALS[trace.reason]}`,
        ];
      case "leader":
        return [`wins term ${trace.term}`, `with ${votesText([node.id, ...this.votersOf(node.id)])}.`];
      case "stepped-down":
        return ["steps down.", STEPS_DOWN[trace.cause]];
      case "committed-contradicted":
        return [`ignores node ${trace.leader},`, "whose log lacks a committed entry."];
      case "configuration": {
        const { slots, learners = [] } = trace.configuration;
        const learning = learners.map(({ id }) => ` Node ${id} is a non-voting learner.`).join("");
        const isChange = node.raft?.role === "Leader" && trace.index > 1;
        return isChange
          ? [
              "changes the membership.",
              `The voters are ${nodesNamed(slots.map(({ id }) => id ?? ""))}.${learning}`,
            ]
          : null;
      }
      case "appended": {
        const entry = node.entries[trace.last - 1];
        if (entry?.kind !== "command") return null;
        // A follower's append is reported only if the entry is from an earlier term. Normal replication would clutter the
        // timeline.
        if (!trace.leader)
          return entry.term < trace.term
            ? [`stores ${this.nameOf(entry)},`, `an older entry from term ${entry.term}.`]
            : null;
        return [`appends ${this.nameOf(entry)}`, "and sends it to the others."];
      }
      default:
        return null;
    }
  }

  #compared(candidate: string, voter: SimNode): string {
    const [theirs, own] = [this.#node(candidate), voter].map(({ entries }) => entries.at(-1));
    if (theirs?.term === own?.term && theirs?.index === own?.index)
      return "that candidate asked first, and its log is up to date.";
    const end = (entry?: Entry) =>
      theirs?.term === own?.term
        ? `ends at index ${entry?.index}`
        : entry
          ? `ends in term ${entry.term}`
          : "is empty";
    return `the candidate's log ${end(theirs)}, and the voter's ${end(own)}.`;
  }

  #add(term: number, sentence: Sentence, node?: string): void {
    this.timeline.unshift({ key: ++this.#count, time: this.#now(), term, sentence, node });
    this.timeline.splice(MAX_TIMELINE_EVENTS);
  }

  #named(entries: readonly Entry[]): string {
    return entries.length > MAX_NAMED ? `${entries.length} entries` : listed(entries.map(this.nameOf));
  }
}
