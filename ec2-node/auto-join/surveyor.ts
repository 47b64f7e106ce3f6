import type { AutoJoinPlan, SurveyingNode, Surveyor } from "../../shared/membership/auto-join.ts";
import {
  REMOVAL_NEEDS_QUORUM,
  withFittingAdvice,
} from "../../shared/membership/identity/auto-join-advice.ts";
import { httpsAddress } from "../../shared/protocol/https-address.ts";
import type { Decision, SurveyResult } from "./decision.ts";
import { decide } from "./decision.ts";
import { survey } from "./survey.ts";

const PAUSE_MS = 250;
/**
 * How long a survey's result permits bootstrapping a cluster, counted from the survey's start. On a slow network, the time is
 * extended by up to one RPC timeout.
 */
const PERMISSION_MS = 1000;
const LOG_AGAIN_AFTER_MS = 60_000;
const NEVER = Number.POSITIVE_INFINITY;
const ASKING = "is waiting for the listed nodes to respond";

export interface SurveyorOptions {
  /** Whether the settings show that the peer list includes this node. If not, a survey may still discover that it does. */
  readonly isListed: boolean;
  /** Whether a client of the cluster needs TLS and a token. */
  readonly needsTls?: boolean;
  readonly needsToken?: boolean;
  /** Formats a command of `raft-lite` for the operator's shell. */
  readonly commandLine?: ((words: readonly string[]) => string) | undefined;
}

/**
 * Repeatedly surveys the addresses in the peer list while this node has no cluster. Each survey updates the node's plan: to
 * found a cluster, join one or wait.
 */
export class ListSurveyor implements Surveyor {
  hasAskedToJoin = false;
  readonly #node: SurveyingNode;
  readonly #options: SurveyorOptions;
  readonly #id: string;
  #plan: AutoJoinPlan;
  #surveyAt = 0;
  #permittedUntil = NEVER;
  #logged: { readonly reason: string; readonly at: number } | null = null;

  constructor(node: SurveyingNode, options: SurveyorOptions) {
    this.#node = node;
    this.#options = options;
    this.#id = node.introduction().id;
    const reason = `node ${this.#id} ${ASKING}`;
    this.#plan = { action: "wait", reason, isListed: options.isListed, answers: new Map() };
  }

  get pollAt(): number {
    return Math.min(this.#surveyAt, this.#permittedUntil);
  }

  poll(now: number): AutoJoinPlan {
    if (now >= this.#surveyAt) {
      this.#surveyAt = NEVER;
      void survey(this.#node).then((findings) => this.#record(findings, now));
    }
    if (now >= this.#permittedUntil) {
      this.#permittedUntil = NEVER;
      this.#plan = { ...this.#plan, action: "wait", reason: `node ${this.#id} ${ASKING}` };
    }
    const { reason } = this.#plan;
    if (reason !== this.#logged?.reason || now >= this.#logged.at + LOG_AGAIN_AFTER_MS) {
      this.#logged = { reason, at: now };
      this.#node.notify(withFittingAdvice(reason, this.#id, true));
    }
    return this.#plan;
  }

  #record(findings: readonly SurveyResult[], startedAt: number): void {
    const now = this.#node.host.clock.now();
    const isListed = this.#options.isListed || findings.some(({ type }) => type === "self");
    const decision = decide(findings, isListed);
    this.hasAskedToJoin ||= decision.type === "join";
    this.#plan = {
      action: decision.type === "wait-for-removal" ? "wait" : decision.type,
      ...(decision.type === "join" && { joins: { cluster: decision.clusterId } }),
      reason: `node ${this.#id} ${this.#describe(decision)}`,
      isListed,
      answers: new Map(findings.filter((one) => one.type === "answer").map((one) => [one.address, one])),
    };
    const extraMs = Math.min(2 * (now - startedAt), this.#node.timeoutMs);
    this.#permittedUntil = decision.type === "found" ? startedAt + PERMISSION_MS + extraMs : NEVER;
    this.#surveyAt = now + PAUSE_MS;
    this.#node.schedule();
  }

  #describe(decision: Decision): string {
    switch (decision.type) {
      case "found":
        return "can bootstrap a cluster: all listed nodes have responded, and none has one";
      case "join":
        return `has asked to join cluster ${decision.clusterId}, and is waiting for its leader`;
      case "wait":
        return `is waiting: ${decision.reason}`;
      case "wait-for-removal": {
        const { needsTls, needsToken } = this.#options;
        const url = needsTls ? httpsAddress(decision.address) : decision.address;
        const flags = [needsTls && "--ca", needsToken && "--token-file"].filter(Boolean).join(" and ");
        const words = ["members", "remove", this.#id, "--url", url];
        const line = this.#options.commandLine?.(words) ?? `raft-lite ${words.join(" ")}`;
        return `is waiting: a member has the same ID, but a different data directory. ${REMOVAL_NEEDS_QUORUM}. If that directory is lost, run${flags && ` with your ${flags}`}: ${line}`;
      }
    }
  }
}
