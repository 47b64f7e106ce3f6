import { randomInt } from "node:crypto";
import type { CommandAnswer } from "./command-sender.ts";
import { CommandSender } from "./command-sender.ts";
import type { LabHarness } from "./harness/harness.ts";
import { IDS } from "./harness/harness.ts";
import type { Observer } from "./observer.ts";
import { LabViolation, LeftOut } from "./rules.ts";
import type { Sample } from "./status.ts";
import { entriesOf, indexOf, lacks, logEnd } from "./status.ts";
import { entryText, inTerm, logText, rolesText, seconds } from "./words.ts";

export interface LabWrite {
  readonly command: string;
  readonly leader: Sample;
  readonly tookMs: number;
}

const RETRY_MS = 200;
/** Split votes, and candidates with old logs, can cost a correct program several timeouts in a row. */
const PATIENCE_IN_ELECTIONS = 6;

/** The steps of which scenarios are made. Each waits for what a correct program must do, and throws a Violation if it does not. */
export class LabCluster {
  readonly harness: LabHarness;
  readonly observer: Observer;
  /** What the reader of the report should know, above all what could not be checked. */
  readonly notes = new Set<string>();
  /** How long the program has taken to elect a leader. Scenarios that wait for a time-out go by it. */
  electionMs = 0;
  /** A node that was cut off has kept its term. */
  hasPreVote = false;
  /** The first loss of entries or of a term that a restart has shown. */
  loss: LabViolation | null = null;
  readonly #sender = new CommandSender();
  readonly #written: LabWrite[] = [];
  #isolated: readonly string[] = [];
  /** Distinguishes this run's keys from those of an earlier one that the program has kept. */
  #keySuffix = "";

  constructor(harness: LabHarness, observer: Observer) {
    this.harness = harness;
    this.observer = observer;
  }

  get now(): number {
    return this.observer.journal.now;
  }

  /** Writes what the lab does between the lines of the nodes. */
  did(text: string): void {
    this.observer.journal.write(null, text);
  }

  /** Starts these nodes, and resolves with their first answers. */
  async start(ids: readonly string[]): Promise<readonly Sample[]> {
    this.did(`starts ${ids.join(", ")}`);
    await Promise.all(ids.map((id) => this.harness.start(id)));
    for (const id of ids) this.observer.watch(id, this.harness.urlOf(id));
    return (await this.observer.until((samples) => samples.filter(({ id }) => ids.includes(id))))!;
  }

  /** Fits the lab's waits to the program's timeouts. */
  electionTook(ms: number): void {
    this.electionMs = Math.max(0, ms);
    this.observer.patienceMs = Math.max(this.observer.patienceMs, PATIENCE_IN_ELECTIONS * ms);
  }

  useOwnKeys(): void {
    this.#keySuffix = String(randomInt(1000, 10_000));
  }

  async crash(id: string): Promise<void> {
    this.observer.forget(id);
    this.did(`crashes ${id}`);
    await this.harness.crash(id);
    this.observer.journal.change(id, { state: "Down" });
  }

  /** The nodes are cut off until their first answer, so it shows what they have on their own disks. */
  async restart(ids: readonly string[]): Promise<void> {
    const before = new Map(this.observer.last);
    await this.harness.isolate(ids);
    for (const after of await this.start(ids)) this.loss ??= this.#lossOf(before.get(after.id)!, after);
    await this.harness.isolate([]);
  }

  #lossOf(before: Sample, after: Sample): LabViolation | null {
    const back = `in a restart: ${after.id} came back at ${seconds(after.atMs)}`;
    const isLost = ({ command }: LabWrite) =>
      (indexOf(before, command) ?? -1) >= after.logStart && indexOf(after, command) === null;
    const lost = this.#written.find(isLost);
    if (lost !== undefined) {
      const how = lost.leader.id === after.id ? "taken as the leader" : "received as a follower";
      return new LabViolation(
        "survives-restart",
        `committed entries lost ${back} without ${lost.command}, which it had ${how}. Its log is ${logText(after.log ?? [])}`,
      );
    }
    // A term in /status may still be on its way to the disk. The term of a committed write is on it.
    const term = Math.min(before.term ?? 0, this.#written.at(-1)?.leader.term ?? 0);
    if ((after.term ?? 0) >= term) return null;
    const evidence = `term lost ${back}${inTerm(after.term)}, and was${inTerm(before.term)}`;
    return new LabViolation("survives-restart", evidence);
  }

  async isolate(ids: readonly string[]): Promise<void> {
    this.did(ids.length === 0 ? "connects all nodes" : `cuts ${ids.join(", ")} off`);
    await this.harness.isolate(ids);
    this.#isolated = ids;
    for (const id of IDS) this.observer.journal.change(id, { isCutOff: ids.includes(id) });
  }

  /** Cuts the leader off. Tries again if an election has deposed it in that very moment. */
  async isolateLeader(): Promise<{ readonly leader: Sample; readonly cutMs: number }> {
    for (let attempt = 1; ; attempt++) {
      const leader = await this.converge();
      await this.isolate([leader.id]);
      const cutMs = this.now;
      await this.observer.until(() => true);
      if (this.observer.last.get(leader.id)!.role === "Leader" || attempt === 3) return { leader, cutMs };
      await this.isolate([]);
    }
  }

  /** Waits until the connected nodes have one leader, and the others are followers in its term. */
  async leader(limitMs = this.observer.patienceMs): Promise<Sample> {
    let seen: readonly Sample[] = [];
    const leader = await this.observer.until((samples) => {
      seen = this.#connected(samples);
      return leaderOf(seen);
    }, limitMs);
    if (leader !== null) return leader;
    this.#checkPrintedLeaders(seen[0]?.term ?? null);
    const hasLeader = seen.some(({ role }) => role === "Leader");
    const what = hasLeader ? "no leader that the others follow" : "no leader";
    throw new LabViolation(
      "elects-leader",
      `${what} within ${seconds(limitMs)}: at ${seconds(this.now)} ${rolesText(seen)}`,
    );
  }

  /** Two leaders of a term can make each other followers before the lab sees them. Then only their log lines show it. */
  #checkPrintedLeaders(term: number | null): void {
    const claim = new RegExp(`(became|>|→) leader\\b.*\\bterm\\W*${term}\\b`, "i");
    const lines = this.observer.journal.lines.filter(({ text }) => claim.test(text));
    const claims = IDS.flatMap(
      (id) => lines.find((line) => line.id === id && line.text.startsWith(`[Node ${id}]`)) ?? [],
    );
    if (claims.length < 2) return;
    const who = claims.map(({ id, atMs }) => `${id} at ${seconds(atMs)}`).join(", ");
    throw new LabViolation("one-leader", `two leaders in term ${term}: ${who}`);
  }

  #connected(samples: readonly Sample[]): Sample[] {
    return samples.filter(({ id }) => !this.#isolated.includes(id));
  }

  command(key: string, value: number): string {
    return `SET ${key}${this.#keySuffix}=${value}`;
  }

  /** One attempt at one node. */
  async send(id: string, command: string, query = ""): Promise<CommandAnswer> {
    this.did(`sends ${command} to ${id}`);
    return await this.#sender.send(this.harness.urlOf(id), command, this.observer.patienceMs / 2, query);
  }

  /** Has the leader commit a write, or the next leader after a change. null: the program has no route for commands. */
  async write(key: string, value: number): Promise<LabWrite | null> {
    const command = this.command(key, value);
    const { patienceMs } = this.observer;
    for (const endMs = this.now + patienceMs; ; await this.observer.watchFor(RETRY_MS)) {
      const leader = await this.leader();
      const sentMs = this.now;
      const { outcome, text } = await this.send(leader.id, command);
      if (outcome === "no-route") {
        this.notes.add(`Writes were left out, because the program takes no commands: ${text}.`);
        return null;
      }
      if (outcome === "acknowledged" || (outcome === "taken" && (await this.#isCommitted(leader, command)))) {
        const write = { command, leader, tookMs: this.now - sentMs };
        this.#written.push(write);
        return write;
      }
      if (this.now < endMs) continue;
      const roles = await this.observer.until((samples) => rolesText(this.#connected(samples)));
      throw new LabViolation(
        "serves",
        `${command} was not committed within ${seconds(patienceMs)}, although a majority is connected (${roles}); ${leader.id} gave ${text}`,
      );
    }
  }

  /** As `write`, but leaves the scenario out where the program takes no commands. */
  async neededWrite(key: string, value: number): Promise<LabWrite> {
    const write = await this.write(key, value);
    if (write === null) throw new LeftOut("the program takes no commands");
    return write;
  }

  async #isCommitted({ id, term }: Sample, command: string): Promise<boolean> {
    const end = await this.observer.until((samples) => {
      const own = samples.find((sample) => sample.id === id)!;
      const copies = samples.filter((sample) => sample.log === null || indexOf(sample, command) !== null);
      if (own.term !== term) return "deposed";
      return copies.length > 1 && this.callsCommitted(own, command) !== false && "committed";
    });
    return end === "committed";
  }

  /** null: its status does not report it. */
  callsCommitted(sample: Sample, command: string): boolean | null {
    const end = this.observer.safety.committedEnd(sample);
    return end === null ? null : (indexOf(sample, command) ?? end) < end;
  }

  /** Waits until all connected nodes have the leader's log, with all writes committed. Resolves with the leader. */
  async converge(): Promise<Sample> {
    for (let attempt = 1; ; attempt++) {
      await this.leader();
      let violation: LabViolation | null = null;
      const leader = await this.observer.until((samples) => {
        const nodes = this.#connected(samples);
        const found = leaderOf(nodes);
        if (found === undefined) return false;
        violation = this.#difference(found, nodes);
        return (violation === null || (attempt < 5 && this.#needsOwnEntry(found))) && found;
      });
      if (leader === null)
        throw (
          violation ??
          new LabViolation("elects-leader", `no leader stays in office until ${seconds(this.now)}`)
        );
      if (violation === null) return leader;
      await this.write("more", this.#written.length);
    }
  }

  /** A new leader cannot commit older entries before one of its own term (§5.4.2), and need not make one by itself. */
  #needsOwnEntry(leader: Sample): boolean {
    const last = this.#written.at(-1);
    if (last === undefined || last.leader.term === leader.term) return false;
    const leadingMs = this.now - this.observer.journal.phaseOf(leader.id).atMs;
    return this.callsCommitted(leader, last.command) !== true && leadingMs > RETRY_MS;
  }

  /** What is wrong if things stay as they are. */
  #difference(leader: Sample, nodes: readonly Sample[]): LabViolation | null {
    const late = `after ${seconds(this.observer.patienceMs)}, at ${seconds(this.now)},`;
    const leaders = `leader ${leader.id} has ${logText(leader.log ?? [])}`;
    for (const { command, leader: by } of leader.log === null ? [] : this.#written) {
      if (indexOf(leader, command) === null) {
        return new LabViolation(
          "keeps-committed",
          `acknowledged write lost: ${by.id} took ${command} at ${seconds(by.atMs)}, but ${late} ${leaders}`,
        );
      }
    }
    for (const node of nodes) {
      // A longer log is no fault: what a deposed leader took stays until an entry replaces it.
      const missing = entriesOf(leader).find((one) => lacks(node, ...one));
      if (missing === undefined) continue;
      const how = missing[0] < logEnd(node) ? "has another entry in the place of" : "lacks";
      return new LabViolation(
        "catches-up",
        `${node.id} does not catch up: ${late} it ${how} ${entryText(missing[1])}. It has ${logText(node.log ?? [])}, ${leaders}`,
      );
    }
    const last = this.#written.at(-1)?.command;
    if (last !== undefined && this.callsCommitted(leader, last) === false) {
      return new LabViolation(
        "serves",
        `${last} is not committed: ${late} ${leaders} and commitIndex ${leader.commitIndex}`,
      );
    }
    const behind = nodes.find(({ commitIndex }) => (commitIndex ?? 0) < (leader.commitIndex ?? 0));
    if (behind === undefined) return null;
    return new LabViolation(
      "catches-up",
      `${behind.id} does not catch up: ${late} its commitIndex is ${behind.commitIndex}, that of leader ${leader.id} ${leader.commitIndex}`,
    );
  }
}

function leaderOf(samples: readonly Sample[]): Sample | undefined {
  const leader = samples.find(({ role }) => role === "Leader");
  return samples.every((one) => one === leader || (one.role === "Follower" && one.term === leader?.term))
    ? leader
    : undefined;
}
