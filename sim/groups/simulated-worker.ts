import { RaftLiteError } from "../../shared/errors.ts";
import type { MemberAttempt } from "../../shared/groups/attempts.ts";
import { Failover } from "../../shared/groups/failover.ts";
import type { MemberAnswer } from "../../shared/groups/member-rpc.ts";
import { errorAnswer, replyOf } from "../../shared/groups/member-rpc.ts";
import type { Command } from "../../shared/replica/state-machine/command.ts";
import type { IdempotencyKey } from "../../shared/storage/entry.ts";
import { originOfCall } from "../../shared/storage/entry.ts";
import type { Outcome } from "../checkers/history.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { MachineClock } from "../cluster/machine-clock.ts";
import type { Random } from "../random.ts";
import { simulatedGroupHost } from "./simulated-group-host.ts";
import type { AskedOfMember, SimulatedMember } from "./simulated-member.ts";

export type WorkerRequest = { readonly command: Command } | { readonly key: string };

/** The maximum one-way latency between a Cloudflare Worker and a member, unless a delay is injected. */
const maxTravelMs = 20;
export const maxLateMs = 7000;
/** Each simulated Cloudflare Worker picks one of these values as the fraction of its attempts that get an injected fault. */
const faultRates = [0.02, 0.1, 0.3];
/**
 * The fraction of attempts that get an injected fault before the group's first write commits. The rate is high, because that
 * phase lasts only a few attempts.
 */
const bootstrapFaultRate = 0.5;

/**
 * The faults that can be injected into an attempt. "late after an error" means that the platform reports an error, but the
 * request still arrives.
 */
const FAULTS = ["late", "late after an error", "lost", "error", "late answer", "lost answer"] as const;

/**
 * Simulates one isolate of the Cloudflare Worker that routes requests to a group. It runs the real `Failover`, with its own
 * clock and unreliable requests to the members.
 */
export class SimulatedWorker {
  readonly clock: MachineClock;
  readonly #name: string;
  readonly #cluster: SimulatedCluster;
  readonly #members: readonly SimulatedMember[];
  readonly #random: Random;
  readonly #failover: Failover;
  readonly #faultRate: number;

  constructor(name: string, cluster: SimulatedCluster, members: readonly SimulatedMember[], random: Random) {
    this.#name = name;
    this.#cluster = cluster;
    this.#members = members;
    this.#random = random;
    this.#faultRate = random.pick(faultRates);
    this.clock = new MachineClock(cluster.scheduler, { rate: 1, offsetMs: random.between(-500, 500) });
    this.#failover = new Failover(simulatedGroupHost(cluster.scheduler, this.clock, name));
  }

  /**
   * Sends a request and resolves with its outcome; never rejects. Afterwards the monitor reports any execution that
   * contradicts the outcome.
   */
  async ask(request: WorkerRequest, timeoutMs: number): Promise<Outcome> {
    const { monitor, counts } = this.#cluster;
    const calls = new Set<IdempotencyKey>();
    let results = 0;
    let isAnswered = false;
    const send = async ({ member, call, timeoutMs: limitMs }: MemberAttempt) => {
      if (call !== undefined) calls.add(call);
      const asked: AskedOfMember = "command" in request ? { ...request, call: call! } : request;
      const answer = await this.#carry(async () => {
        if (isAnswered && call !== undefined) counts.add("late repeats");
        monitor.does(member, "is asked", { by: this.#name, call });
        const given = await this.#members
          .find(({ durableObject }) => durableObject.id === member)!
          .ask(asked, limitMs);
        monitor.does(member, "answers", { to: this.#name, call, error: given.error?.code });
        if (given.time !== undefined && ++results === 2) counts.add("calls answered twice");
        return given;
      });
      return replyOf(answer);
    };
    const answer = await this.#failover
      .ask({ name: "group", isWrite: "command" in request, timeoutMs, send })
      .catch((error: unknown) => {
        if (error instanceof RaftLiteError) return errorAnswer(error);
        monitor.failed(this.#name, error);
        return errorAnswer(new RaftLiteError("internal", "the Worker has failed"));
      });
    isAnswered = true;
    const outcome = outcomeOf(answer);
    // Tell the monitor which of this request's idempotency keys must never take effect. The Worker switches to a
    // new key only after the previous key was rejected for its expiry time, so that applies to all keys but the last. It
    // applies to the last key too if the request certainly failed, or succeeded without a log entry.
    const mayTakeEffect = outcome.type === "unknown" || (outcome.type === "ok" && results > 0);
    for (const call of [...calls].slice(0, mayTakeEffect ? -1 : undefined))
      monitor.effects.refused(originOfCall(call));
    if (calls.size > 1) counts.add("calls dated anew");
    if (calls.size > 0 && outcome.type === "none") counts.add("writes with outcome none");
    return outcome;
  }

  /** Simulates one request from the Worker to a member. The promise may never settle. */
  #carry(deliver: () => Promise<MemberAnswer>): Promise<MemberAnswer> {
    const { scheduler, faultsHaveEnded, monitor } = this.#cluster;
    const random = this.#random;
    const rate = monitor.logs.committedIndex > 1 ? this.#faultRate : bootstrapFaultRate;
    const fault = !faultsHaveEnded && random.chance(rate) ? random.pick(FAULTS) : null;
    const travel = (isLate: boolean, arrive: () => void) =>
      scheduler.after(random.between(0.5, isLate ? maxLateMs : maxTravelMs), arrive);
    return new Promise((resolve, reject) => {
      const fail = () => travel(false, () => reject(new Error("the connection was lost")));
      const answer = (given: MemberAnswer) =>
        fault === "lost answer" ? fail() : travel(fault === "late answer", () => resolve(given));
      if (fault === "error" || fault === "late after an error") fail();
      if (fault === "error" || fault === "lost") return;
      travel(fault === "late" || fault === "late after an error", () => void deliver().then(answer, fail));
    });
  }
}

/** Interprets a response as a client would: an error status below 500 means that the write was not executed. */
function outcomeOf(answer: MemberAnswer): Outcome {
  if (answer.error === undefined) return { type: "ok", result: answer.value, index: null };
  const { status, details, code } = answer.error;
  return status < 500 || details.outcome === "none" ? { type: "none", code } : { type: "unknown" };
}
