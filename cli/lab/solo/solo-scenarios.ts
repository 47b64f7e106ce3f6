import type { Clusters } from "../cluster/clusters.ts";
import type { LabFindings, LogRule, VoteRule } from "../cluster/findings.ts";
import type { BrokenRule, Failure, ScenarioResult } from "../cluster/result.ts";
import type { Line } from "../evidence/journal.ts";
import { RULES } from "../evidence/rules.ts";
import type { ScenarioName, SoloScenarioName } from "../evidence/scenario-list.ts";
import { leftOut } from "../failures/blame.ts";
import { reservePorts } from "../harness/ports.ts";
import { FIGURE_2 } from "../report/figure-2.ts";
import type { Program } from "../scenarios/scenario.ts";
import { unplayed } from "../scenarios/scenario-result.ts";
import type { Check } from "./check.ts";
import { need, Retry, Skip } from "./check.ts";
import { learnReplies } from "./learn-replies.ts";
import { LOG_CHECKS } from "./log-checks.ts";
import { SoloLog } from "./solo-log.ts";
import { SoloNode } from "./solo-node.ts";
import { VOTE_CHECKS } from "./vote-checks.ts";

const QUESTIONS: Record<SoloScenarioName, string> = {
  "vote-rules": "Does a node follow the voting rules when messages are delayed or duplicated?",
  "log-rules": "Does a node follow the log rules when messages are delayed or duplicated?",
};
const ATTEMPTS = 3;
const SHOWN_LINES = 15;

type RuleKey = VoteRule | LogRule;

interface CheckResults {
  readonly held: RuleKey[];
  readonly broken: BrokenRule[];
  readonly skipped: [key: RuleKey, why: string][];
  /** The output of the nodes that broke a rule. */
  readonly lines: Line[];
}

export function notRun(clusters: Clusters, name: SoloScenarioName): ScenarioResult {
  return { ...unplayed(clusters.all.at(-1)!, { name, question: QUESTIONS[name] }), result: "not run" };
}

/** Runs a scenario in which one node of the program runs, and the lab plays its peers. `names` are all chosen scenarios. */
export async function runSoloScenario(
  clusters: Clusters,
  name: SoloScenarioName,
  program: Program,
  names: readonly ScenarioName[],
): Promise<ScenarioResult> {
  const cluster = clusters.all.at(-1)!;
  const { findings } = cluster;
  const start = notRun(clusters, name);
  const excused = new Map<RuleKey, string>();
  if (program.isInMemory)
    excused.set("saves-vote", "the program is not required to keep its state across a restart");
  if (!names.includes("old-log")) excused.set("compares-last-terms", "scenario 9 was not selected");
  const hasVotes = clusters.all.some(({ observer }) => observer.traffic.ofType("vote").length > 0);
  if (findings.hasElected && !hasVotes)
    return leftOut(start, "the lab cannot parse the program's RequestVote");

  const { ports, release } = await reservePorts(3);
  let node = new SoloNode(await clusters.soloPlace(), ports);
  try {
    await learn(node).catch(async (error: unknown) => {
      const suspectsPeerList = error instanceof Skip && node.calls.length === 0 && findings.mayTryPeerForms;
      await node.close();
      if (!suspectsPeerList || findings.hasElected || !(await clusters.findPeerForm())) throw error;
      node = new SoloNode(await clusters.soloPlace(), ports);
      await learn(node);
    });
    findings.votesTwice ||= !node.samples.refusesSecondVote;
    const results =
      name === "vote-rules"
        ? await runChecks(node, VOTE_CHECKS, node, excused)
        : await runChecks(node, LOG_CHECKS, await learnLog(node, findings), excused);
    for (const key of results.held) findings.evidence.add(key);
    need(results.held.length + results.broken.length > 0, results.skipped[0]?.[1] ?? "");
    return withExits(node, {
      ...start,
      ...described(results),
      caveat: caveatOf(results, excused),
      toMs: cluster.now,
    });
  } catch (error) {
    if (!(error instanceof Skip)) throw error;
    return withExits(
      node,
      leftOut({ ...start, toMs: cluster.now, lines: node.lines.slice(-SHOWN_LINES) }, error.message),
    );
  } finally {
    await node.close();
    release();
  }
}

/** Adds the node's start command, and each exit that no sentence mentions yet. */
function withExits({ exits, startLine }: SoloNode, result: ScenarioResult): ScenarioResult {
  const unsaid = [...exits].filter((exit) => !result.sentences.some((sentence) => sentence.includes(exit)));
  return { ...result, sentences: [...result.sentences, ...unsaid], startLines: [startLine] };
}

/** Runs `play` on a fresh node, and again if a timeout of the node overtook it. */
async function onFreshNode<Result>(node: SoloNode, play: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    await node.fresh();
    try {
      return await play();
    } catch (error) {
      if (!(error instanceof Retry) || attempt === ATTEMPTS) throw error;
    }
  }
}

function learn(node: SoloNode): Promise<void> {
  return onFreshNode(node, () => learnReplies(node));
}

async function learnLog(node: SoloNode, { sender, testsOnlyElections }: LabFindings): Promise<SoloLog> {
  // The earlier scenarios sent no write because they needed none, not because the program takes none.
  if (testsOnlyElections) sender.obstacle = null;
  need(sender.obstacle === null, "the lab found no way to send a command");
  const log = new SoloLog(node, sender);
  await onFreshNode(node, () => log.learn());
  return log;
}

async function runChecks<Subject>(
  node: SoloNode,
  checks: Partial<Record<RuleKey, Check<Subject>>>,
  subject: Subject,
  excused: ReadonlyMap<RuleKey, string>,
): Promise<CheckResults> {
  const results: CheckResults = { held: [], broken: [], skipped: [], lines: [] };
  const { journal } = node.place;
  for (const [key, check] of Object.entries(checks) as [RuleKey, Check<Subject>][]) {
    try {
      need(!excused.has(key), excused.get(key)!);
      journal.write(null, `checks ${key}`);
      const evidence = await onFreshNode(node, () => check.run(subject));
      if (evidence === null) {
        results.held.push(key);
        continue;
      }
      const cause = `Impact on a real cluster: ${check.cost}`;
      results.broken.push({
        key,
        evidence,
        cause,
        exchanges: node.evidence,
        rule: FIGURE_2[key].text,
        hint: check.expected,
      });
      results.lines.push(...node.lines.slice(0, SHOWN_LINES));
    } catch (error) {
      if (!(error instanceof Skip)) throw error;
      results.skipped.push([key, error.message]);
    }
  }
  return results;
}

/** Names the checks that were skipped although the options asked for them, with each reason once. */
function caveatOf({ skipped }: CheckResults, excused: ReadonlyMap<RuleKey, string>): string | undefined {
  const byReason = Map.groupBy(
    skipped.filter(([key]) => !excused.has(key)),
    ([, why]) => why,
  );
  const sentences = [...byReason].map(
    ([why, all]) => `Skipped ${all.map(([key]) => key).join(", ")} because ${why}.`,
  );
  return sentences.join(" ") || undefined;
}

function described({
  held,
  broken,
  skipped,
  lines,
}: CheckResults): Pick<ScenarioResult, "result" | "sentences" | "failure" | "lines"> {
  const sentences = [
    "The lab ran node A alone and simulated B and C.",
    ...held.map((key) => `Confirmed ${key}: ${FIGURE_2[key].text}`),
    ...skipped.map(([key, why]) => `Skipped ${key} because ${why}.`),
  ];
  if (broken.length === 0) return { result: "held", sentences, failure: null, lines: [] };
  const each = (text: (rule: BrokenRule) => string): string =>
    broken.map((rule) => (broken.length > 1 ? `(${rule.key}) ${text(rule)}` : text(rule))).join(" ");
  const failure: Failure = {
    code: "breaks-rule",
    rules: broken.map(({ key }) => key),
    broken,
    evidence: broken.map(({ key, evidence }) => `${key}: ${evidence}`).join(". "),
    cause: each(({ cause }) => cause!),
    exchanges: broken.flatMap(({ exchanges }) => exchanges),
    rule: each(({ rule }) => rule),
    section: RULES["breaks-rule"].section,
    hint: each(({ hint }) => hint),
  };
  return { result: "failed", sentences, failure, lines };
}
