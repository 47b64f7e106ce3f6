import { stripVTControlCharacters } from "node:util";
import type { RoleName } from "../../../shared/raft/types.ts";
import { printable } from "../../../shared/text/printable.ts";
import { shortened } from "./words.ts";

/** A node's role and term, from `atMs` until its next phase. */
export interface RolePhase {
  readonly id: string;
  readonly atMs: number;
  readonly state: RoleName | "Down" | "Paused" | "No answer";
  readonly term: number | null;
  readonly isCutOff: boolean;
}

export interface Line {
  /** The node that printed the line, or null if the line describes an action of the lab. */
  readonly id: string | null;
  readonly atMs: number;
  readonly text: string;
}

const MAX_LINES = 20_000;
const LINE_LENGTH = 300;
/** The line of the lab assignment. */
const CANDIDATE_LINE = /\bCandidate \(term (\d+)\)/;
/** A term comes again only in a fresh cluster, which takes longer than this to start. */
const SAME_CANDIDACY_MS = 200;
/** Matches the access log lines that web servers print for each heartbeat and each poll of the lab. */
const ACCESS_LINE = /"(GET|POST) \S+ HTTP\/[\d.]+" 200|"GET \/status HTTP|code (404|501), message/;
/** Matches Raft Lite's advice after a restart. The advice is dropped, because it names a directory that the lab removes. */
const AFRESH_ADVICE = /(?<=Resumes from .*)\. To start afresh.*/;

/** The timeline of a lab run: the nodes' roles, their output and the lab's actions, timed by the lab's clock. */
export class Journal {
  readonly phases: RolePhase[] = [];
  readonly lines: Line[] = [];
  /** When a log line or a RequestVote showed that a node was a candidate. Polls miss most candidates. */
  readonly #candidacies: { readonly id: string; readonly atMs: number; readonly term: number }[] = [];
  #beganAt: number | null = null;

  /** Milliseconds since this getter was first used. */
  get now(): number {
    this.#beganAt ??= performance.now();
    return Math.round(performance.now() - this.#beganAt);
  }

  phaseOf(id: string): RolePhase {
    const last = this.phases.findLast((phase) => phase.id === id);
    return last ?? { id, atMs: 0, state: "Down", term: null, isCutOff: false };
  }

  change(id: string, change: Partial<Pick<RolePhase, "state" | "term" | "isCutOff">>): void {
    const last = this.phaseOf(id);
    const next = { ...last, ...change, atMs: this.now };
    if (next.state !== last.state || next.term !== last.term || next.isCutOff !== last.isCutOff)
      this.phases.push(next);
  }

  recordCandidacy(id: string, term: number): void {
    const last = this.#candidacies.findLast((one) => one.id === id);
    const now = this.now;
    if (last?.term !== term || now - last.atMs > SAME_CANDIDACY_MS)
      this.#candidacies.push({ id, atMs: now, term });
  }

  /** The phases, and the candidacies that lie between them. */
  get timeline(): RolePhase[] {
    const timeline = [...this.phases];
    for (const { id, atMs, term } of this.#candidacies) {
      const own = timeline.filter((phase) => phase.id === id);
      let at = own.findLastIndex((phase) => phase.atMs <= atMs);
      // The evidence may arrive after a poll has seen the outcome.
      const outcome = own[at]?.term === term && own[at]!.state === "Leader" ? own[at--] : undefined;
      const before = own[at];
      if (before !== undefined && before.state !== "Down" && (before.term ?? 0) >= term) continue;
      const phase: RolePhase = {
        id,
        atMs: outcome?.atMs ?? atMs,
        state: "Candidate",
        term,
        isCutOff: before?.isCutOff ?? false,
      };
      const next = outcome ?? timeline.find((one) => one.atMs > atMs);
      timeline.splice(next === undefined ? timeline.length : timeline.indexOf(next), 0, phase);
    }
    return timeline;
  }

  write(id: string | null, line: string): void {
    const text = printable(stripVTControlCharacters(shortened(line.replace(AFRESH_ADVICE, ""), LINE_LENGTH)));
    if (text.trim() === "" || ACCESS_LINE.test(text)) return;
    const term = CANDIDATE_LINE.exec(text)?.[1];
    if (id !== null && term !== undefined) this.recordCandidacy(id, Number(term));
    if (this.lines.push({ id, atMs: this.now, text }) > MAX_LINES) this.lines.splice(0, MAX_LINES / 2);
  }

  /** Removes the line of an action that turned out to be impossible. */
  retract(text: string): void {
    const at = this.lines.findLastIndex((line) => line.id === null && line.text === text);
    if (at >= 0) this.lines.splice(at, 1);
  }

  /** Returns the last error message in a node's recent output. */
  lastErrorOf(id: string): string | undefined {
    return this.printedBy(id)
      .slice(-30)
      .findLast((line) => /error|exception/i.test(line) && !/^\s/.test(line));
  }

  printedBy(id: string): string[] {
    return this.lines.filter((line) => line.id === id).map(({ text }) => text);
  }
}
