import type { LabEntry } from "./entry.ts";
import { LabViolation } from "./rules.ts";
import type { Sample } from "./status.ts";
import { entriesOf, indexOf, lacks, logEnd } from "./status.ts";
import { entryText, inTerm, logText, seconds } from "./words.ts";

/**
 * Checks every sample against all earlier ones, for the safety properties of the paper's Figure 3. No check depends on
 * timing, so a busy machine cannot make a correct program fail here.
 */
export class SafetyChecker {
  /** The first sample of each term's leader. */
  readonly leaders = new Map<number, Sample>();
  /** By index and term, the first sample with that entry. */
  readonly #entries = new Map<string, Sample>();
  readonly #committed = new Map<number, { readonly entry: LabEntry; readonly by: Sample }>();
  /**
   * The index base of the tested program's commitIndex: 0 or 1. A higher value means that commitIndex also counts entries
   * that the reported log omits.
   */
  #firstIndex = 0;
  #checksCommits = false;
  /** Maps each write's command to the node that was leader when the write was first seen on a majority. */
  readonly #replicated = new Map<string, Sample>();

  replicated(command: string, leader: Sample): void {
    this.#replicated.getOrInsertComputed(command, () => leader);
  }

  wasReplicated(command: string): boolean {
    return this.#replicated.has(command);
  }

  /**
   * Enables the checks of committed entries. Call this after the first commit, because only then is it known whether the
   * program counts commitIndex from 0 or from 1.
   */
  checkCommits(): void {
    this.#checksCommits = true;
  }

  /** Returns the index after the last entry that a node reports as committed, or null if unknown. */
  committedEnd(status: Sample): number | null {
    if (status.commitIndex === null || status.log === null || status.isLogInferred || this.#firstIndex > 1)
      return null;
    return Math.min(logEnd(status), status.commitIndex + 1 - this.#firstIndex);
  }

  /** Checks a sample, and throws a LabViolation. `before` is the node's previous sample, or null after a restart. */
  check(sample: Sample, before: Sample | null): void {
    // Skip a possibly torn sample: a /status without a lock can show a deposed leader with its new term and its old role.
    // The next sample decides.
    const mayBeTorn = sample.role === "Leader" && before?.role === "Leader" && before.term !== sample.term;
    if (mayBeTorn && !sample.isRoleInferred) return;
    if (
      sample.commitIndex !== null &&
      !sample.isLogInferred &&
      (sample.role === "Leader" || (before === null && !this.#checksCommits))
    ) {
      this.#firstIndex = Math.max(this.#firstIndex, sample.commitIndex + 1 - logEnd(sample));
    }
    this.#checkLeader(sample);
    if (!sample.isLogInferred) this.#checkMatch(sample);
    if (this.#checksCommits) this.#checkCommitted(sample, before);
    this.#checkComplete(sample);
  }

  /**
   * Checks Leader Completeness without relying on commitIndex, which some programs do not report: a leader must have every
   * write that was seen on a majority in an earlier term.
   */
  #checkComplete(sample: Sample): void {
    if (sample.role !== "Leader" || sample.log === null || sample.logStart > 0) return;
    for (const [command, by] of this.#replicated) {
      if ((sample.term ?? 0) <= (by.term ?? 0) || indexOf(sample, command) !== null) continue;
      throw new LabViolation(
        "leader-is-complete",
        `committed entry lost: a majority had ${command} from ${when(by)}, but ${when(sample)} is the leader${inTerm(sample.term)} with ${logText(sample.log)}`,
        { node: sample.id },
      );
    }
  }

  #checkLeader(sample: Sample): void {
    if (sample.role !== "Leader" || sample.term === null) return;
    const first = this.leaders.getOrInsertComputed(sample.term, () => sample);
    if (first.id !== sample.id)
      throw new LabViolation(
        "one-leader",
        `two leaders in term ${sample.term}: ${when(first)}, ${when(sample)}`,
        { node: sample.id },
      );
  }

  #checkMatch(sample: Sample): void {
    const entries = entriesOf(sample);
    for (const [at, [index, { term }]] of entries.entries()) {
      if (term === null) continue;
      const other = this.#entries.getOrInsertComputed(`${index} ${term}`, () => sample);
      // Log Matching requires the two logs to be equal up to this entry. Comparing the entry and its predecessor is enough,
      // because the predecessor is checked in the same way.
      if (!entries.slice(Math.max(0, at - 1), at + 1).some((one) => lacks(other, ...one))) continue;
      const logs = [other, sample].map((one) => `${when(one)} has ${logText(one.log ?? [])}`).join(", ");
      throw new LabViolation(
        "logs-match",
        `logs differ although both have an entry from term ${term} at index ${index}: ${logs}`,
        { node: sample.id },
      );
    }
  }

  #checkCommitted(sample: Sample, before: Sample | null): void {
    const end = this.committedEnd(sample) ?? 0;
    for (const [index, { entry, by }] of this.#committed) {
      if (!lacks(sample, index, entry)) continue;
      const lost = `committed entry lost: ${when(by)} reported ${entryText(entry)} as committed at index ${index}`;
      const log = logText(sample.log ?? []);
      if (sample.role === "Leader" && (sample.term ?? 0) > (by.term ?? 0)) {
        throw new LabViolation(
          "leader-is-complete",
          `${lost}, but ${when(sample)} is the leader${inTerm(sample.term)} with ${log}`,
          { node: sample.id },
        );
      }
      if (index < end)
        throw new LabViolation(
          "keeps-committed",
          `${lost}, but ${when(sample)} has committed ${entryText(sample.log![index - sample.logStart]!)} there, as ${sample.role}`,
          { node: sample.id },
        );
      if (before !== null && index < (this.committedEnd(before) ?? 0)) {
        throw new LabViolation("keeps-committed", `${lost}, but ${when(sample)} has removed it: ${log}`, {
          node: sample.id,
        });
      }
    }
    for (const [index, entry] of entriesOf(sample))
      if (index < end) this.#committed.getOrInsertComputed(index, () => ({ entry, by: sample }));
  }
}

function when({ id, atMs }: Sample): string {
  return `${id} at ${seconds(atMs)}`;
}
