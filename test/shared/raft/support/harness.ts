import type {
  AppendEntries,
  Configuration,
  Entry,
  NodeId,
  RequestVote,
  StepResult,
} from "../../../../shared/raft/types.ts";
import type { Letter } from "./cluster.ts";
import { Cluster } from "./cluster.ts";
import { describeEntries, messageKind } from "./describe.ts";
import type { SettingOverrides } from "./settings.ts";
import { configurationEntry, configurationOf, entry, timings } from "./settings.ts";

/** The arguments of a script command. */
type Words = readonly string[];

/** Executes a script's commands one by one, and returns the output of each. */
export class CoreHarness {
  #cluster = new Cluster(1);
  #configuration: Configuration = configurationOf([]);
  #settings: SettingOverrides = {};
  #payloads = 0;

  /** The events that have not been printed yet. */
  get log(): readonly string[] {
    return this.#cluster.log;
  }

  perform(command: string): string[] {
    const [verb = "", ...words] = command.split(/\s+/);
    const action = this.#actions[verb];
    if (action === undefined) throw new Error(`unknown command ${verb}`);
    const lines = action(words);
    const happened = this.#cluster.log;
    this.#cluster.log = [];
    return [...happened, ...(lines ?? [])];
  }

  readonly #actions: Record<string, (words: Words) => string[] | undefined> = {
    // ---- members ----

    /** `settings heartbeatMs=50`: sets Raft settings for all machines that are added afterwards. */
    settings: (words) => {
      for (const word of words) {
        const [name = "", value = ""] = word.split("=");
        this.#settings = { ...this.#settings, [name]: /^\d/.test(value) ? Number(value) : value };
      }
    },
    /** `members A B _C`: sets the configuration for the machines that are added next. `_` marks an unclaimed voter slot. */
    members: (words) => {
      this.#configuration = slots(words);
      this.#cluster = new Cluster(Math.floor(words.length / 2) + 1);
    },
    /** `cluster A B C`: creates members that all hold the committed first entry. */
    cluster: (words) => {
      this.perform(`members ${words.join(" ")}`);
      for (const id of words) this.perform(`machine ${id} log 1 term 1 commit 1`);
    },
    /**
     * `machine A log 1 1 4 term 6 vote B commit 1`: adds a machine with this state. `log` lists the term of each entry, and
     * the first entry is the configuration.
     */
    machine: (words) => {
      const [id = ""] = words;
      const field = (name: string) => wordsAfter(words, name);
      const log = field("log").map((term, i) => this.#entry(i + 1, Number(term)));
      const term = Number(field("term")[0] ?? 0);
      const votedFor = field("vote")[0] ?? null;
      this.#cluster.add(
        id,
        { hardState: { term, votedFor }, log },
        this.#settings,
        Number(field("commit")[0] ?? 0),
      );
    },
    /** `empty A`: adds a machine with an empty disk. */
    empty: (words) => {
      for (const id of words) this.#cluster.add(id, undefined, this.#settings);
    },
    /** `discovered A: A B _C`: tells A that peer discovery has found this configuration. */
    discovered: ([id = "", ...words]) => {
      const configuration = words.length === 0 ? null : slots(words, `cluster of ${id.replace(":", "")}`);
      this.#cluster.step(id.replace(":", ""), { type: "discovered", configuration });
    },

    // ---- time ----

    /** `timeout A`: A's clock jumps to its deadline, and its timer fires on time. */
    timeout: (words) => {
      for (const id of words) {
        const machine = this.#cluster.machine(id);
        machine.aheadMs = Math.max(machine.aheadMs, machine.deadline - this.#cluster.now);
        this.#cluster.step(id, { type: "deadline" });
      }
    },
    /** `elect A`: A's election timeout expires, and all resulting messages are delivered. */
    elect: ([id = ""]) => [...this.perform(`timeout ${id}`), ...this.perform("settle")],
    /** `sleep A 700`: A's clock advances, but its timer does not fire. */
    sleep: ([id = "", ms]) => {
      this.#cluster.machine(id).aheadMs += Number(ms);
    },
    /** `wake A`: A's timer fires now, however late that is. */
    wake: ([id = ""]) => {
      this.#cluster.step(id, { type: "deadline" });
    },
    /** `run 300`: advances time by 300 ms. Messages arrive at once, and timers fire when they are due. */
    run: ([ms]) => this.#cluster.run(Number(ms)) as undefined,
    /** `deadline A`: prints the time until A's timer is due. */
    deadline: ([id = ""]) => [
      `${Math.round(this.#cluster.machine(id).deadline - this.#cluster.clock(id))} ms`,
    ],

    // ---- the network ----

    /** `deliver A>B append`: delivers the matching messages in flight, oldest first. Each part of the filter is optional. */
    deliver: (words) => {
      for (const letter of this.#pick(words)) this.#cluster.deliver(letter);
    },
    /** `duplicate A>B vote`: delivers the matching messages, and keeps a copy of each in flight. */
    duplicate: (words) => {
      for (const letter of this.#pick(words)) this.#cluster.deliver(letter, true);
    },
    /** `newest A>B append`: delivers only the newest matching message, ahead of the older messages. */
    newest: (words) => {
      const letter = this.#pick(words).at(-1);
      if (letter) this.#cluster.deliver(letter);
    },
    /** `append A>F term 2 prev 1@1 entries 2@2 3@2 commit 1`: an AppendEntries from a leader that the script does not simulate. */
    append: ([link = "", ...words]) => {
      const [from = "", to = ""] = link.split(">");
      const [prevLogIndex = 0, prevLogTerm = 0] = place(wordsAfter(words, "prev")[0]);
      const message: AppendEntries = {
        type: "AppendEntries",
        from,
        to,
        leaderId: from,
        term: Number(wordsAfter(words, "term")[0]),
        prevLogIndex,
        prevLogTerm,
        leaderCommit: Number(wordsAfter(words, "commit")[0] ?? 0),
        heartbeatMs: Number(wordsAfter(words, "heartbeat")[0] ?? timings.heartbeatMs),
        round: 1,
        entries: wordsAfter(words, "entries").map((word) => this.#entry(...place(word))),
      };
      this.#cluster.step(to, { type: "message", message });
    },
    /** `forge A>B vote term 9`: a forged request for a vote, in the name of A. */
    forge: ([link = "", kind, ...words]) => {
      const [from = "", to = ""] = link.split(">");
      const { log } = this.#cluster.machine(to);
      const message: RequestVote = {
        type: "RequestVote",
        from,
        to,
        term: Number(wordsAfter(words, "term")[0]),
        candidateId: from,
        lastLogIndex: log.length,
        lastLogTerm: log.at(-1)?.term ?? 0,
        preVote: kind === "pre-vote",
        leadershipTransfer: false,
      };
      this.#cluster.step(to, { type: "message", message });
    },
    drop: (words) => {
      for (const letter of this.#pick(words)) this.#cluster.drop(letter);
    },
    /** `settle`: delivers all messages, and all messages that they cause. */
    settle: () => this.#cluster.settle() as undefined,
    /** `cut A>B B>A`: cuts each link in one direction. `cut A`: cuts all links from and to A. */
    cut: (words) => {
      for (const link of words.flatMap((word) => this.#links(word))) this.#cluster.cut.add(link);
    },
    heal: (words) => {
      if (words.length === 0) this.#cluster.cut.clear();
      for (const link of words.flatMap((word) => this.#links(word))) this.#cluster.cut.delete(link);
    },

    // ---- the host's events ----

    /** `propose A 3`: proposes three commands at A in one event. */
    propose: ([id = "", count = "1"]) => {
      const proposals = Array.from({ length: Number(count) }, () => ({
        size: 100,
        data: `command ${++this.#payloads}`,
      }));
      return refusal(this.#cluster.step(id, { type: "propose", proposals }));
    },
    read: ([id = "", readId]) => {
      this.#cluster.step(id, { type: "read", readId: Number(readId) });
    },
    /** `reads A 1 2`: starts several reads in one loop turn. */
    reads: ([id = "", ...readIds]) =>
      this.#cluster.stepTogether(
        id,
        readIds.map((readId) => ({ type: "read", readId: Number(readId) })),
      ) as undefined,
    transfer: ([id = "", to]) => {
      this.#cluster.step(id, to === undefined ? { type: "transfer" } : { type: "transfer", to });
    },
    /** `call A`: a client needs the cluster and wakes A. */
    call: ([id = ""]) => {
      this.#cluster.step(id, { type: "wake" });
    },
    claim: ([id = "", name = ""]) => {
      const member = { id: name, storeId: `store-${name}`, address: `http://${name}` };
      return refusal(this.#cluster.step(id, { type: "claim", member }));
    },
    lost: ([id = "", peer = ""]) => {
      this.#cluster.step(id, { type: "peer-lost", peer });
    },
    unreachable: ([id = "", peer = ""]) => {
      this.#cluster.step(id, { type: "unreachable", peer });
    },

    // ---- disks and power ----

    /** `slow A`: from now on, A's disk writes complete only at a `persist` command. */
    slow: (words) => {
      for (const id of words) this.#cluster.machine(id).diskIsFast = false;
    },
    fast: (words) => {
      for (const id of words) {
        this.#cluster.machine(id).diskIsFast = true;
        while (this.#cluster.machine(id).disk.pending.length > 0) this.#cluster.persist(id);
      }
    },
    persist: ([id = ""]) => this.#cluster.persist(id) as undefined,
    stalled: ([id = ""]) => {
      this.#cluster.step(id, { type: "storage-stalled" });
    },
    /** `crash A kept 1`: crashes A. Only the first of its pending writes reaches the disk. */
    crash: ([id = "", , kept = "0"]) => this.#cluster.crash(id, Number(kept)) as undefined,
    /** `start A B`: starts the nodes. `start A quiet`: A starts like a node that was evicted while quiesced. */
    start: (words) => {
      const quiet = words.at(-1) === "quiet";
      for (const id of quiet ? words.slice(0, -1) : words) this.#cluster.start(id, 0, quiet);
    },
    /** `prefix A 2`: limits A's AppendEntries to two entries if A does not know the sizes of the entries. */
    prefix: ([id = "", count]) => {
      this.#cluster.machine(id).prefix = Number(count);
    },

    // ---- inspection ----

    show: (words) =>
      (words.length > 0 ? words : [...this.#cluster.machines.keys()]).map((id) => this.#show(id)),
    peers: ([id = ""]) =>
      this.#cluster
        .core(id)
        .view()
        .peers.map((peer) => `${peer.id} ${peer.state} match ${peer.matchIndex} next ${peer.nextIndex}`),
  };

  #show(id: NodeId): string {
    const { core, log, disk } = this.#cluster.machine(id);
    if (core === null) return `${id} is down, on its disk ${describeEntries(disk.image.log)}`;
    const { role, term, leader, quiet, commitIndex, durableIndex, lastIndex } = core.view();
    const durable = durableIndex === lastIndex ? "" : ` durable ${durableIndex}`;
    const of = role === "Follower" ? ` of ${leader ?? "none"}` : "";
    return `${id} ${role}${of} term ${term} log ${describeEntries(log)} commit ${commitIndex}${durable}${quiet ? " quiet" : ""}`;
  }

  #entry(index: number, term: number): Entry {
    return index === 1 ? configurationEntry(1, term, this.#configuration) : entry(index, term);
  }

  #pick(words: Words): Letter[] {
    const link = words.find((word) => word.includes(">"));
    const kind = words.find((word) => !word.includes(">"));
    return this.#cluster.letters.filter(
      ({ message }) =>
        (link === undefined || this.#links(link).includes(`${message.from}>${message.to}`)) &&
        (kind === undefined || kind === messageKind(message)),
    );
  }

  #links(word: string): string[] {
    if (/^\w+>\w+$/.test(word)) return [word];
    const id = word.replace(">", "");
    const others = [...this.#cluster.machines.keys()].filter((other) => other !== id);
    if (word.endsWith(">")) return others.map((other) => `${id}>${other}`);
    if (word.startsWith(">")) return others.map((other) => `${other}>${id}`);
    return others.flatMap((other) => [`${id}>${other}`, `${other}>${id}`]);
  }
}

function slots(words: Words, clusterId?: string): Configuration {
  const named = words.filter((word) => !word.startsWith("_"));
  const open = words.filter((word) => word.startsWith("_")).map((word) => word.slice(1));
  return configurationOf(named, open, clusterId);
}

function place(word = "0"): [index: number, term: number] {
  const [index, term] = word.split("@");
  return [Number(index), Number(term ?? 0)];
}

const fields = ["log", "term", "vote", "commit", "prev", "entries", "heartbeat"];

function wordsAfter(words: Words, field: string): Words {
  const rest = words.slice(words.indexOf(field) + 1);
  if (!words.includes(field)) return [];
  const end = rest.findIndex((word) => fields.includes(word));
  return end === -1 ? rest : rest.slice(0, end);
}

function refusal(result: StepResult): string[] {
  return result.accepted ? [] : [`refused: ${result.reason}`];
}
