import { RaftLiteError } from "../../shared/errors.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { Command } from "../../shared/node/state-machine/command.ts";
import type { StateMachine } from "../../shared/node/state-machine/state-machine.ts";
import { DELETION } from "../../shared/storage/deletion.ts";
import type { CallId } from "../../shared/storage/entry.ts";
import { originOfCall } from "../../shared/storage/entry.ts";
import type { Outcome } from "../checkers/history.ts";
import { History } from "../checkers/history.ts";
import type { SequentialModel } from "../checkers/sequential-model.ts";
import { refuteHistory } from "../checkers/sequential-model.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import type { Random } from "../random.ts";
import type { Registers } from "./registers.ts";

/** Every key and value begins with it. */
export const DATA_MARK = "written";

/** A read, a swap (`value` is given) or the deletion (`key` is null). */
interface GroupOperation {
  readonly type: "command" | "read";
  readonly name: string;
  readonly key: string | null;
  readonly value?: string;
}

const KEYS = [`${DATA_MARK}-x`, `${DATA_MARK}-y`];

const MODEL: SequentialModel<readonly string[], GroupOperation> = {
  initial: KEYS.map(() => ""),
  step(state, { key, value }) {
    if (key === null) return { state: MODEL.initial, result: null };
    const at = KEYS.indexOf(key);
    return { state: value === undefined ? state : state.with(at, value), result: state[at] };
  },
};

/** Milliseconds. A call's time is the Worker's, scaled to the length of a run, or so short that it often passes. */
const callTimesMs = [4000, 4000, 4000, 4000, 30];
const attemptMs = 1000;
const giveUpMs = 3000;
const silencesMs = [0, 5, 50, 400];
const latestRepeatMs = 7000;
const pausesMs = [0, 10, 50, 600];
const shareOfLateRepeats = 0.3;
const shareOfReads = 0.3;
const shareOfDeletions = 0.06;

/**
 * Clients of a group. As the Worker does, they send each write as a call to one member after the other, while earlier
 * attempts are open. They also repeat calls long after the answer, when the id may be forgotten.
 */
export class GroupClients {
  readonly #cluster: SimulatedCluster;
  readonly #registers: Registers;
  readonly #random: Random;
  readonly #history = new History<GroupOperation>();
  #written = 0;
  #calls = 0;
  /** When all that were begun have ended, late repeats included, once the faults have ended. */
  doneAt = 0;

  constructor(cluster: SimulatedCluster, registers: Registers, random: Random) {
    this.#cluster = cluster;
    this.#registers = registers;
    this.#random = random;
  }

  /** Runs one client until the faults end. */
  start(client: number): void {
    const { scheduler, faultsHaveEnded } = this.#cluster;
    if (faultsHaveEnded) return;
    this.doneAt = scheduler.now + latestRepeatMs + giveUpMs + attemptMs;
    const operation = this.#draw();
    const record = this.#history.invoke(client, "any", operation, 0);
    const attempt = operation.type === "read" ? this.#reading(operation) : this.#writing(operation);
    this.#failOver(attempt, (outcome) => {
      this.#history.end(record, outcome, 0);
      scheduler.after(this.#random.between(0, this.#random.pick(pausesMs)), () => this.start(client));
    });
  }

  /** Deletes the group by a call that cannot expire. */
  delete(answer: (outcome: Outcome) => void): void {
    this.#failOver(
      this.#calling(DELETION, this.#newCall(1e9), () => null),
      answer,
    );
  }

  /** Why the history is not linearizable; null: it is. */
  refute(): string | null {
    return refuteHistory(MODEL, this.#history.records);
  }

  #draw(): GroupOperation {
    const random = this.#random;
    if (random.chance(shareOfDeletions)) return { type: "command", name: "the deletion", key: null };
    const key = random.pick(KEYS);
    if (random.chance(shareOfReads)) return { type: "read", name: `a read of ${key}`, key };
    const value = `${DATA_MARK}-${++this.#written}`;
    return { type: "command", name: `the swap of ${key} for ${value}`, key, value };
  }

  #reading({ key }: GroupOperation): MemberCall {
    return async (node, machine) => {
      await node.read({ timeoutMs: attemptMs, forward: true });
      return { type: "ok", result: this.#registers.read(machine)[key!] ?? "", index: null };
    };
  }

  #writing({ key, value }: GroupOperation): MemberCall {
    const { scheduler, counts, machines } = this.#cluster;
    const [random, registers] = [this.#random, this.#registers];
    const call = this.#newCall(random.pick(callTimesMs));
    const attempt =
      key === null
        ? this.#calling(DELETION, call, () => null)
        : this.#calling(registers.swap(key, value!), call, registers.before);
    if (random.chance(shareOfLateRepeats)) {
      scheduler.after(random.between(0, latestRepeatMs), () => {
        counts.add("late repeats");
        this.#send(random.pick(machines), attempt, () => {});
      });
    }
    return attempt;
  }

  /** Faults set clocks forward and back, and the log's time never falls. So the time is counted from the latest clock. */
  #newCall(forMs: number): CallId {
    const { machines, monitor } = this.#cluster;
    const clocks = machines.map(({ options }) => options.clock.ofProcess().wallTime());
    const now = Math.max(monitor.logs.committedLog.at(-1)?.time ?? 0, ...clocks);
    return { id: `call-${++this.#calls}`, until: now + forMs };
  }

  /** Every answer, also a late one, must be that of the call's one effect. */
  #calling({ schema, bytes }: Command, call: CallId, shown: (result: unknown) => unknown): MemberCall {
    const { monitor, counts } = this.#cluster;
    let answers = 0;
    return async (node) => {
      const { index, result } = await node.execute(schema, bytes, {
        timeoutMs: attemptMs,
        forward: true,
        call,
      });
      monitor.effects.answered(originOfCall(call), index, result);
      if (++answers === 2) counts.add("calls answered twice");
      if (answers === 1 && schema === DELETION.schema) counts.add("deletions");
      return { type: "ok", result: shown(result), index };
    };
  }

  /** Asks the members in turn. The first answer counts. */
  #failOver(attempt: MemberCall, answer: (outcome: Outcome) => void): void {
    const { scheduler, machines } = this.#cluster;
    const end = scheduler.now + giveUpMs;
    let isOver = false;
    const finish = (outcome: Outcome) => {
      if (isOver) return;
      isOver = true;
      answer(outcome);
    };
    const ask = (turn: number, silenceMs: number) => {
      if (isOver || scheduler.now >= end) return;
      this.#send(machines[turn % machines.length]!, attempt, finish);
      scheduler.after(silenceMs, () => ask(turn + 1, 2 * silenceMs + 20));
    };
    ask(this.#random.pick([0, 0, 1, 2]), this.#random.pick(silencesMs));
    scheduler.at(end, () => finish({ type: "unknown" }));
  }

  /** `answer` is not called if the attempt fails in a way that another one may not. */
  #send(member: SimulatedMachine, attempt: MemberCall, answer: (outcome: Outcome) => void): void {
    const { monitor, counts } = this.#cluster;
    member.reach(() => {
      const { process } = member;
      process?.deliver(() => {
        if (process.node === null) return;
        attempt(process.node, process.stateMachine).then(answer, (error: unknown) => {
          if (!(error instanceof RaftLiteError)) monitor.failed(member.id, error);
          else if (error.code === "result-lost" || error.code === "call-expired") {
            counts.add(error.code);
            answer({ type: "unknown" });
          }
        });
      });
    });
  }
}

type MemberCall = (node: RaftNode, machine: StateMachine) => Promise<Outcome>;
