import { randomInt } from "node:crypto";
import type { LabWrite } from "../evidence/convergence.ts";
import { CommitLag, differenceOf, leaderOf } from "../evidence/convergence.ts";
import type { Exchange } from "../evidence/exchange.ts";
import type { RuleName } from "../evidence/rules.ts";
import { LabViolation, LeftOut } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { indexOf } from "../evidence/status.ts";
import { UNREADABLE_LOGS } from "../evidence/status-logs.ts";
import { rolesText, seconds } from "../evidence/words.ts";
import type { LabHarness } from "../harness/harness.ts";
import { IDS, WAYS } from "../harness/harness.ts";
import { answerText } from "./command-answer.ts";
import type { SentCommand } from "./command-sender.ts";
import { LabFindings } from "./findings.ts";
import type { Observer } from "./observer.ts";
import { withPrintedError } from "./printed-errors.ts";

const RETRY_MS = 200;
/**
 * The lab's timeout, as a multiple of the measured election time. Split votes and candidates with stale logs can make a
 * correct program need several elections in a row.
 */
const TIMEOUT_IN_ELECTIONS = 6;

export interface AnsweredCommand extends SentCommand {
  readonly command: string;
  readonly exchange: Exchange;
}

/**
 * The steps that scenarios are built from. Each step waits for the behaviour of a correct program, and otherwise throws a
 * LabViolation.
 */
export class LabCluster {
  readonly harness: LabHarness;
  readonly observer: Observer;
  readonly findings: LabFindings;
  readonly writes: LabWrite[] = [];
  lastCommand: AnsweredCommand | null = null;
  /** The first violation in which a restarted node had lost entries or its term. */
  loss: LabViolation | null = null;
  /** The last term in which all connected nodes have followed a leader. */
  settledTerm = 0;
  /**
   * The `log_length` (0 or 1) that the tested program reports for an empty log. It is 1 if the program begins its log with a
   * dummy entry.
   */
  dummyEntries = 0;
  /** Set when a scenario has failed on this cluster, so that the next scenario gets a fresh cluster. */
  isDamaged = false;
  #isolated: readonly string[] = [];
  #networkChangedMs = -1;
  /** Distinguishes this run's keys from keys that the program has kept from an earlier run. */
  #keySuffix = "";

  constructor(harness: LabHarness, observer: Observer, findings = new LabFindings()) {
    this.harness = harness;
    this.observer = observer;
    this.findings = findings;
  }

  get takesWrites(): boolean {
    return this.findings.sender.obstacle === null;
  }

  /** The nodes that run, and are not cut off. */
  get connectedIds(): string[] {
    return IDS.filter(
      (id) => !this.#isolated.includes(id) && this.observer.journal.phaseOf(id).state !== "Down",
    );
  }

  get now(): number {
    return this.observer.journal.now;
  }

  /** Records an action of the lab in the journal and in the transcript. */
  did(text: string): void {
    this.observer.journal.write(null, text);
    this.observer.transcript.comment(`the lab ${text}`);
  }

  /** Puts the newest /status of each running node into the transcript. */
  showStatuses(): void {
    const { journal, statusReplies, transcript } = this.observer;
    for (const id of IDS) {
      const reply = journal.phaseOf(id).state === "Down" ? undefined : statusReplies.get(id)?.reply;
      if (reply !== undefined) transcript.status(this.harness.urlOf(id), reply);
    }
  }

  /** Starts these nodes, and resolves with their first status samples. */
  async start(ids: readonly string[]): Promise<readonly Sample[]> {
    this.did(`starts ${ids.join(", ")}`);
    const { harness, observer } = this;
    for (const id of ids) {
      observer.traffic.started(id);
      observer.inference.started(id);
    }
    await Promise.all(ids.map((id) => harness.start(id)));
    for (const id of ids) observer.watch(id, harness.urlOf(id), () => harness.admit?.(id));
    return (await this.observer.until((samples) => samples.filter(({ id }) => ids.includes(id))))!;
  }

  /** Records the duration of an election, and scales the lab's timeouts to it. */
  electionTook(ms: number): void {
    this.findings.electionMs = Math.max(0, ms);
    this.observer.waitTimeoutMs = Math.max(this.observer.waitTimeoutMs, TIMEOUT_IN_ELECTIONS * ms);
  }

  /**
   * Returns the timeout for checking a rule. It is shorter once a wait for that rule has timed out, because the same bug
   * would otherwise cost the full timeout in every scenario.
   */
  #timeoutFor(rule: RuleName): number {
    const { waitTimeoutMs } = this.observer;
    const { timedOut, electionMs } = this.findings;
    const shortMs = Math.max(
      waitTimeoutMs / 3,
      rule === "elects-leader" ? TIMEOUT_IN_ELECTIONS * electionMs : 0,
    );
    return timedOut.has(rule) ? Math.min(waitTimeoutMs, shortMs) : waitTimeoutMs;
  }

  /** Starts all nodes for the first time. Resolves with the first leader. `meanwhile` gets the nodes' first answers. */
  async bootstrap(meanwhile?: (first: readonly Sample[]) => Promise<void>): Promise<Sample> {
    const first = await this.start(IDS);
    this.dummyEntries = Math.min(1, ...first.map(({ log, logLength }) => logLength ?? log?.length ?? 0));
    await meanwhile?.(first);
    const leader = await this.leader(2 * this.#timeoutFor("elects-leader"));
    const hasEntries = first.some(({ log }) => log?.some(({ cmd }) => /\bSET\b/i.test(cmd)));
    if (hasEntries || (leader.isLogInferred && this.observer.inference.hasOldLogs)) {
      this.#keySuffix = String(randomInt(1000, 10_000));
      this.findings.notes.add(
        "The nodes started with entries from an earlier cluster, which may be corrupt. For a clean start, delete the program's data files and run it in an empty folder by starting the command with cd {dir}.",
      );
    }
    return leader;
  }

  async crash(id: string): Promise<void> {
    this.observer.forget(id);
    this.did(`kills ${id}`);
    await this.harness.crash(id);
    this.observer.journal.change(id, { state: "Down" });
  }

  async isolate(ids: readonly string[]): Promise<void> {
    this.did(ids.length === 0 ? "connects all nodes" : `isolates ${ids.join(", ")}`);
    await this.harness.isolate(ids);
    this.#isolated = ids;
    this.#networkChangedMs = this.now;
    for (const id of IDS) this.observer.journal.change(id, { isCutOff: ids.includes(id) });
  }

  /**
   * Ends the partition, and waits until all nodes converge. `behind` is a node that has missed a write. To test only that it
   * catches up, its outgoing RPCs stay blocked until it follows a leader, so that it cannot request votes first; another
   * scenario tests that case. A node without /status is not blocked, because the lab needs its RPCs to infer its role.
   */
  async heal(behind?: string): Promise<Sample> {
    const { observer, harness, findings } = this;
    if (behind && harness.openOnly && !findings.hasPreVote && !observer.last.get(behind)?.isRoleInferred) {
      this.did(`allows RPCs to ${behind} again`);
      await harness.openOnly(WAYS.filter(([from]) => from !== behind));
      this.#isolated = [];
      this.#networkChangedMs = this.now;
      await observer.until((samples) => this.#leaderOf(samples), Math.max(3000, 6 * findings.electionMs));
    }
    await this.isolate([]);
    observer.excuse(null);
    return await this.converge();
  }

  /** Partitions the leader from the other nodes. Retries if an election deposes the leader at the same moment. */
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
  async leader(limitMs = this.#timeoutFor("elects-leader")): Promise<Sample> {
    let seen: readonly Sample[] = [];
    const leader = await this.observer.until((samples) => {
      seen = this.#connected(samples);
      return this.#leaderOf(seen);
    }, limitMs);
    if (leader !== null) {
      this.settledTerm = leader.term ?? 0;
      if (leader.term !== null && !leader.isRoleInferred) this.findings.evidence.add("term");
      return leader;
    }
    this.findings.timedOut.add("elects-leader");
    this.#checkPrintedLeaders(seen[0]?.term ?? null);
    const hasLeader = seen.some(({ role }) => role === "Leader");
    const what = hasLeader ? "no leader that the others follow" : "no leader";
    throw new LabViolation(
      "elects-leader",
      `${what} within ${seconds(limitMs)}: at ${seconds(this.now)} ${rolesText(seen)}`,
      {
        node: seen.toSorted((a, b) => (a.term ?? 0) - (b.term ?? 0)).find(({ role }) => role !== "Follower")
          ?.id,
      },
    );
  }

  /**
   * Returns the leader that all nodes follow, but only if all status samples are newer than the last partition or
   * reconnection. A role that was inferred from earlier RPCs may be stale.
   */
  #leaderOf(samples: readonly Sample[]): Sample | undefined {
    return samples.every(({ askedMs }) => askedMs >= this.#networkChangedMs) ? leaderOf(samples) : undefined;
  }

  /**
   * Throws if two nodes have printed that they became leader in `term`. Polling /status can miss this, because the two
   * leaders may depose each other between polls.
   */
  #checkPrintedLeaders(term: number | null): void {
    const claim = new RegExp(`(became|>|→) leader\\b.*\\bterm\\W*${term}\\b`, "i");
    const sinceMs = Math.min(...IDS.map((id) => this.observer.traffic.startedAt(id)));
    const lines = this.observer.journal.lines.filter(({ text, atMs }) => atMs >= sinceMs && claim.test(text));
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

  /** Sends a command to one node, without retries. */
  async send(id: string, command: string, query = ""): Promise<AnsweredCommand> {
    const { observer, findings, harness } = this;
    const action = `sends ${command} to ${id}`;
    observer.journal.write(null, action);
    observer.inference.expect(command);
    findings.hasSentWrite = true;
    const [atMs, record] = [this.now, observer.transcript.sending(harness.urlOf(id))];
    const answer = await findings.sender.send(harness.urlOf(id), command, observer.waitTimeoutMs / 2, query);
    if (answer.outcome === "no-route") observer.journal.retract(action);
    else if (answer.outcome !== "failed") observer.inference.took(id, command);
    record(answer);
    const exchange = {
      atMs,
      from: "lab",
      to: id,
      request: `POST ${answer.path} ${answer.body}`,
      reply: answer.text,
    };
    this.lastCommand = { ...answer, command, exchange };
    return this.lastCommand;
  }

  /** Commits a write at the leader, and retries if the leader changes. Returns null if the program has no route for commands. */
  async write(key: string, value: number): Promise<LabWrite | null> {
    if (!this.takesWrites) return null;
    const command = this.command(key, value);
    const waitTimeoutMs = this.#timeoutFor("serves");
    let firstTerm: number | null = null;
    for (const startMs = this.now; ; await this.observer.watchFor(RETRY_MS)) {
      const leader = await this.leader();
      firstTerm ??= leader.term;
      const sentMs = this.now;
      const sent = await this.send(leader.id, command);
      const { outcome, text, exchange } = sent;
      if (outcome === "no-route")
        return this.#giveUpWrites(`${text}. Pass --command-route PATH to use another route`);
      if (outcome === "acknowledged" || (outcome === "taken" && (await this.#isCommitted(leader, command)))) {
        const write = { command, leader, tookMs: this.now - sentMs, answer: answerText(sent), exchange };
        this.writes.push(write);
        return write;
      }
      // Allow extra time after an election, because pauses on a busy machine can depose several correct leaders in a row.
      const limitMs = (this.observer.last.get(leader.id)!.term === firstTerm ? 1 : 2) * waitTimeoutMs;
      if (this.now < startMs + limitMs) continue;
      if (await this.#isMisunderstood(sent))
        return this.#giveUpWrites(
          `it had to guess the request ${exchange.request}, which returned ${text}, and no log contains the command`,
        );
      this.findings.timedOut.add("serves");
      const roles = await this.observer.until((samples) => rolesText(this.#connected(samples)));
      throw new LabViolation(
        "serves",
        `${command} was not committed within ${seconds(limitMs)}, although a majority is connected (${roles}); ${leader.id}'s response: ${answerText(sent)}`,
        { node: leader.id },
      );
    }
  }

  #giveUpWrites(why: string): null {
    this.findings.sender.obstacle = why;
    this.findings.hasGivenUpWrites = true;
    this.findings.notes.add(`The lab could not write: ${withPrintedError(why, this.observer)}.`);
    return null;
  }

  /**
   * Whether the tested program may expect a different command format: it has never accepted a command, and its error names
   * no Raft-related reason.
   */
  async #isMisunderstood({ command, isUnexplained }: AnsweredCommand): Promise<boolean> {
    if (this.findings.sender.route !== null || !isUnexplained) return false;
    const hasEntry = (sample: Sample) =>
      indexOf(sample, command) !== null || (sample.logLength ?? 0) > this.dummyEntries + 1;
    return !(await this.observer.until((samples) => samples))!.some(hasEntry);
  }

  /** Like `write`, but skips the scenario (throws LeftOut) if the tested program accepts no commands. */
  async neededWrite(key: string, value: number): Promise<LabWrite> {
    const write = await this.write(key, value);
    if (write === null) throw new LeftOut("the lab found no way to send a command");
    return write;
  }

  async #isCommitted({ id, term }: Sample, command: string): Promise<boolean> {
    const end = await this.observer.until((samples) => {
      const own = samples.find((sample) => sample.id === id)!;
      const copies = samples.filter((sample) => sample.log === null || indexOf(sample, command) !== null);
      if (own.term !== term) return "deposed";
      return copies.length > 1 && this.reportsCommitted(own, command) !== false && "committed";
    }, this.#timeoutFor("serves"));
    return end === "committed";
  }

  wasReplicated(command: string): boolean {
    return this.observer.safety.wasReplicated(command);
  }

  /** Whether a node reports the command as committed, or null if its status does not show that. */
  reportsCommitted(sample: Sample, command: string): boolean | null {
    const end = this.observer.safety.committedEnd(sample);
    return end === null ? null : (indexOf(sample, command) ?? end) < end;
  }

  /** Waits until all connected nodes have the leader's log, with all writes committed. Resolves with the leader. */
  async converge(): Promise<Sample> {
    for (let attempt = 1; ; attempt++) {
      await this.leader();
      const waitTimeoutMs = this.#timeoutFor("catches-up");
      let violation: LabViolation | null = null;
      const leader = await this.observer.until((samples) => {
        const nodes = this.#connected(samples);
        const found = this.#leaderOf(nodes);
        if (found === undefined) return false;
        violation = differenceOf(this, found, nodes, waitTimeoutMs);
        return (violation === null || (attempt < 5 && this.#needsOwnEntry(found))) && found;
      }, waitTimeoutMs);
      if (leader === null) {
        this.findings.timedOut.add("catches-up");
        throw this.#noted(
          violation ?? new LabViolation("elects-leader", `no stable leader by ${seconds(this.now)}`),
        );
      }
      if (violation === null) return this.#converged(leader);
      await this.write("more", this.writes.length);
    }
  }

  #noted(violation: LabViolation): LabViolation {
    if (violation instanceof CommitLag)
      Object.assign(this.findings, { hasCommitLag: true, hasJudgedWrite: true });
    return violation;
  }

  #converged(leader: Sample): Sample {
    if (this.observer.statusLogs.areUnreadable) this.findings.notes.add(UNREADABLE_LOGS);
    if (this.writes.length > 0) this.observer.safety.checkCommits();
    for (const { command } of leader.log === null ? [] : this.writes)
      this.observer.safety.replicated(command, leader);
    this.findings.hasJudgedWrite ||=
      this.writes.length > 0 && (leader.log !== null || (leader.logLength ?? 0) > 0);
    if (this.writes.length > 0 && leader.log !== null) {
      this.findings.hasSeenEntries = true;
      if (!leader.isLogInferred) this.findings.evidence.add("log");
      if (this.observer.safety.committedEnd(leader) !== null) this.findings.evidence.add("commitIndex");
    }
    return leader;
  }

  /**
   * Whether the lab must send a new write to get its earlier writes committed. A new leader cannot commit older entries
   * before an entry of its own term (§5.4.2), and a correct program need not append a no-op for that.
   */
  #needsOwnEntry(leader: Sample): boolean {
    const last = this.writes.at(-1);
    if (last === undefined || last.leader.term === leader.term) return false;
    if (leader.isRoleInferred) return false;
    const leadingMs = this.now - this.observer.journal.phaseOf(leader.id).atMs;
    return this.reportsCommitted(leader, last.command) !== true && leadingMs > RETRY_MS;
  }
}
