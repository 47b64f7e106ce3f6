import type { Failure, LabResult, ScenarioResult } from "../../lab/cluster/result.ts";
import type { RolePhase } from "../../lab/evidence/journal.ts";
import { LabViolation, LeftOut, RULES } from "../../lab/evidence/rules.ts";
import { SCENARIO_NAMES, TITLES } from "../../lab/evidence/scenario-list.ts";
import { summaryOf, uncheckedRules, verdictOf } from "../../lab/report/verdict.ts";
import { nodeResult } from "../../lab/scenarios/scenario-result.ts";
import type { InstanceCluster } from "./instance-cluster.ts";
import type { LabPair } from "./keys.ts";
import type { InstanceLogLine } from "./node-log.ts";
import { roleIn } from "./node-log.ts";
import type { InstanceScenario, ScenarioStory } from "./scenarios.ts";
import { SCENARIOS, utcText } from "./scenarios.ts";

/** A picture shows this share of a scenario's time before its first line and after its last. */
const MARGIN = 0.08;
const MIN_MARGIN_MS = 5;

export interface InstanceLabOptions extends Pick<LabResult, "name" | "program" | "instances" | "aws"> {
  readonly pairs: readonly LabPair[];
  /** Where to look after a failure. */
  readonly hint: string;
  /** Runs one scenario, for example under a progress display. */
  readonly play: (title: string, work: () => Promise<ScenarioResult>) => Promise<ScenarioResult>;
}

/** One run of the scenarios. Its times count from the first log line that it shows. */
export class InstanceLab {
  readonly #cluster: InstanceCluster;
  readonly #options: InstanceLabOptions;
  readonly #timeline: RolePhase[] = [];
  #originMs: number | null = null;
  #lastMs = 0;

  constructor(cluster: InstanceCluster, options: InstanceLabOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  /** Runs the scenarios until one fails: there is no fresh cluster for the rest. A crashed node may still be down then. */
  async run(): Promise<LabResult> {
    const scenarios: ScenarioResult[] = [];
    for (const scenario of SCENARIOS) {
      const hasFailed = scenarios.some(({ failure }) => failure !== null);
      scenarios.push(
        hasFailed
          ? this.#unplayed(scenario)
          : await this.#options.play(TITLES[scenario.name], () => this.#play(scenario)),
      );
    }
    return this.#result(scenarios);
  }

  async #play(scenario: InstanceScenario): Promise<ScenarioResult> {
    const cluster = this.#cluster;
    try {
      return this.#played(scenario, await scenario.run(cluster, this.#options.pairs));
    } catch (error) {
      if (!(error instanceof LabViolation || error instanceof LeftOut)) throw error;
      const lines = await (cluster.beganMs === 0
        ? cluster.readPastElections()
        : cluster.readNewLines()
      ).catch(() => []);
      const played = this.#played(scenario, { sentences: [], lines });
      if (error instanceof LabViolation)
        return { ...played, result: "failed", failure: this.#failure(error) };
      return { ...played, result: "left out", sentences: [`Skipped because ${error.message}.`] };
    }
  }

  #unplayed({ name, question }: InstanceScenario): ScenarioResult {
    const [number, title, atMs] = [SCENARIO_NAMES.indexOf(name) + 1, TITLES[name], this.#lastMs];
    const empty = { sentences: [], nodes: [], startLines: [], steps: [], lines: [] };
    return {
      number,
      name,
      title,
      question,
      result: "not run",
      failure: null,
      fromMs: atMs,
      toMs: atMs,
      ...empty,
    };
  }

  #played(scenario: InstanceScenario, { sentences, lines }: ScenarioStory): ScenarioResult {
    const cluster = this.#cluster;
    const { transcript } = cluster.observer;
    const isFirst = this.#originMs === null;
    this.#originMs ??= lines[0]?.epochMs ?? (cluster.beganMs || Date.now());
    const firstMs = lines[0] === undefined ? this.#lastMs : this.#timeOf(lines[0]);
    for (const line of lines) {
      this.#lastMs = this.#timeOf(line);
      const role = roleIn(line);
      if (role !== null) this.#enter(line.id, role);
    }
    const nodes = cluster.ids.map((id) => nodeResult(cluster, id));
    // The journal may have lost the line in which a node took the role that it had when the lab began.
    if (isFirst) for (const { id, state, term } of nodes) this.#enter(id, { state, term });
    cluster.showStatuses();
    const marginMs = Math.max(MIN_MARGIN_MS, Math.round(MARGIN * (this.#lastMs - firstMs)));
    return {
      ...this.#unplayed(scenario),
      result: "held",
      sentences,
      fromMs: Math.max(0, firstMs - marginMs),
      toMs: this.#lastMs + marginMs,
      nodes,
      startLines: isFirst ? cluster.ids.flatMap((id) => transcript.startLines.get(id) ?? []) : [],
      steps: transcript.take(),
      lines: lines.map((line) => ({
        id: line.id,
        atMs: this.#timeOf(line),
        text: `${new Date(line.epochMs).toISOString().slice(11, -1)}  ${line.text}`,
      })),
    };
  }

  #timeOf({ epochMs }: InstanceLogLine): number {
    return Math.round(epochMs - this.#originMs!);
  }

  #enter(id: string, { state, term }: Pick<RolePhase, "state" | "term">): void {
    const last = this.#timeline.findLast((phase) => phase.id === id);
    if (last?.state === state && (last.term === term || term === null)) return;
    this.#timeline.push({ id, atMs: this.#lastMs, state, term, isCutOff: false });
  }

  #failure({ rule, message }: LabViolation): Failure {
    return {
      code: rule,
      evidence: message,
      cause: null,
      exchanges: [],
      ...RULES[rule],
      hint: this.#options.hint,
    };
  }

  #result(scenarios: readonly ScenarioResult[]): LabResult {
    const { name, program, instances = [], aws } = this.#options;
    const { findings, writes, curlNotes } = this.#cluster;
    const verdict = verdictOf(scenarios, writes.length > 0);
    return {
      ok: verdict === "passed",
      verdict,
      doubt: null,
      name,
      program,
      date: new Date().toISOString(),
      summary: summaryOf(verdict, scenarios, findings),
      notes: [
        `Times come from the nodes' log lines, use the instances' clocks, and are relative to ${utcText(this.#originMs!)}. ` +
          "Lines about raft-lite.service come from systemd. Lines about other clients' writes are omitted.",
        ...curlNotes,
      ],
      unchecked: uncheckedRules(scenarios, findings.evidence),
      lastLines: [],
      leaders: this.#timeline
        .filter(({ state }) => state === "Leader")
        .map(({ id, term, atMs }) => ({ cluster: 1, term: term ?? 0, node: id, atMs })),
      scenarios,
      timeline: this.#timeline,
      instances,
      ...(aws && { aws }),
    };
  }
}
