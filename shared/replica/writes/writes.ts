import type { RaftLiteError } from "../../errors.ts";
import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import type { Refusal } from "../../protocol/refusal.ts";
import { causeOf, isRefusal } from "../../protocol/refusal.ts";
import type { LogEntry, Payload } from "../../storage/entry.ts";
import { CHANGE_SCHEMA, SEED_MARK } from "../../storage/entry.ts";
import { differ, fingerprintOf } from "../dedup/fingerprint.ts";
import { DEFAULT_MAX_WAITING_BYTES } from "../defaults.ts";
import type { DurableView } from "../durable-view.ts";
import type { KnownLeader } from "../known-leader.ts";
import type { LogClock } from "../log/log-clock.ts";
import type { VersionHold } from "../neighbors.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Policy } from "../policy.ts";
import type { Clock } from "../ports.ts";
import { keyReusedError, overloadedError, resultLostError } from "../refusals.ts";
import type { RequestChecks } from "../request-checks.ts";
import type { CommandOutcome, RequestOptions } from "../requests.ts";
import type { Services } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import { bugText } from "../state-machine/bug-text.ts";
import type { Command } from "../state-machine/command.ts";
import { commandNameOf } from "../state-machine/command-text.ts";
import { unknownCommandError } from "../state-machine/common-version.ts";
import type { Turns } from "../turns.ts";
import { callRefusal, isSameKind, MAX_CALLS } from "./call-admission.ts";
import type { CommandRouter } from "./command-router.ts";
import type { PendingProposals } from "./pending-proposals.ts";
import type { QueuedWrite, WriteQueue } from "./write-queue.ts";

interface WriteParts {
  readonly applier: Applier;
  readonly checks: RequestChecks;
  readonly clock: Clock;
  readonly commands: PendingProposals;
  readonly durable: DurableView;
  readonly knownLeader: KnownLeader;
  readonly logClock: LogClock;
  readonly options: ReplicaOptions;
  readonly policy: Policy;
  readonly reporter: NodeReporter;
  readonly router: CommandRouter;
  readonly services: Services;
  readonly turns: Turns;
  readonly versionHold: VersionHold;
  /** null in a Durable Object, which has too little memory to hold writes back. */
  readonly writeQueue: WriteQueue | null;
}

/** Accepts clients' commands or rejects them at once, and answers the accepted ones when they are applied. */
export class Writes {
  readonly #parts: WriteParts;

  constructor(parts: WriteParts) {
    this.#parts = parts;
  }

  /** The number of commands that wait for their answer. */
  get count(): number {
    return this.#parts.commands.count + (this.#parts.writeQueue?.waiting ?? 0);
  }

  /** See `NodeApi.execute`. */
  execute(command: Command, options: RequestOptions): Promise<CommandOutcome> {
    const { policy, writeQueue } = this.#parts;
    if (policy.execute !== undefined && options.call === undefined)
      return policy.execute(options, (attempt) => this.#accept(command, attempt));
    const kind = writeQueue?.lineOf(command, options) ?? null;
    if (kind === null) return this.#accept(command, options);
    const start = (later: RequestOptions) => this.#accept(command, later);
    return this.queue({ kind, bytes: command.bytes.length, options, start });
  }

  /** See `NodeApi.queueWrite`. */
  async queue(write: QueuedWrite): Promise<CommandOutcome> {
    const { checks, commands, writeQueue } = this.#parts;
    const { kind, bytes, options, start } = write;
    const { call } = options;
    if (writeQueue === null || (call !== undefined && this.hasApplied(call))) return await start(options);
    const queued = kind === "small" ? writeQueue.small : writeQueue.large;
    const refusal =
      checks.refusalOf(options, commands.count + queued.count, bytes) ??
      this.refusalOfBytes(bytes, queued.bytes) ??
      (call && this.#callRefusal(call));
    if (refusal) throw refusal;
    return await writeQueue.add(write);
  }

  /** Makes a command pending, once it has passed the write queue. A command that needs a higher version is held first. */
  #accept(command: Command, options: RequestOptions): Promise<CommandOutcome> {
    const { checks, clock, commands, policy, reporter, router, turns, versionHold, writeQueue } = this.#parts;
    const { stateMachine } = this.#parts.options;
    const { schema, bytes } = command;
    const { call: given, forward } = options;
    const call = given && {
      id: given.id,
      until: given.until,
      fingerprint: given.fingerprint ?? fingerprintOf(schema, bytes),
    };
    if (call !== undefined && this.hasApplied(call)) return this.#repeat(call, schema);

    // A local command is neither sent nor stored, so the size limits do not apply to it.
    const size = !forward && policy.isLocal?.(schema) ? 0 : bytes.length;
    const refusal =
      checks.refusalOf(options, commands.count, size) ??
      this.refusalOfBytes(size, 0) ??
      (call && this.#callRefusal(call));
    if (refusal) return Promise.reject(refusal);
    if (stateMachine.since?.(schema, bytes) === null)
      return Promise.reject(unknownCommandError(stateMachine, command));

    // The write queue keeps counting the large writes that it has released, until they have an outcome.
    const hasLeftQueue = options.waitedMs !== undefined;
    const countingQueue = hasLeftQueue && writeQueue?.isLarge(command) ? writeQueue : null;
    if (versionHold.mustWait(command, options)) {
      const held = this.#acceptAfterHold(command, options);
      countingQueue?.countHeld(command, held);
      return held;
    }

    reporter.counters.commands++;
    const { promise: outcome, resolve, reject } = Promise.withResolvers<CommandOutcome>();
    const deadline = clock.now() + options.timeoutMs;
    const pending = commands.add({ schema, bytes, size, deadline, forward, call, resolve, reject });
    if (options.isDeferrable) router.defer(pending, clock.now());
    turns.schedule();
    countingQueue?.track(command, options, outcome);
    return outcome;
  }

  /** Waits for the version that the command needs. Then repeats all checks, because their results may have changed. */
  #acceptAfterHold(command: Command, options: RequestOptions): Promise<CommandOutcome> {
    return this.#parts.versionHold
      .hold(command, options)
      .then((timeoutMs) => this.#accept(command, { ...options, timeoutMs }));
  }

  /** Answers the clients of a command that has just been applied. */
  complete(entry: LogEntry, result: unknown, now: number): void {
    const { commands, knownLeader, reporter, writeQueue } = this.#parts;
    commands.complete(entry, knownLeader.served.leader, result);
    if (writeQueue?.waiting) writeQueue.noticeApplied(entry, now);
    reporter.applied(entry);
    if ((result as Refusal | undefined)?.refused === "command-failed")
      this.#reportFailure(entry.data, result);
  }

  /** Logs a handler's exception. For an entry that holds a change, the leader did so when it ran the handler. */
  #reportFailure(command: Payload, result: unknown): void {
    if (command.schema === CHANGE_SCHEMA || !isRefusal(result)) return;
    this.#parts.reporter.report({
      type: "program-failed",
      what: `The command ${commandNameOf(command)}`,
      error: bugText(causeOf(result) ?? result.message),
    });
  }

  /** Whether the call is applied. False once the loop has halted, because a snapshot may have replaced the rows to look in. */
  hasApplied(call: IdempotencyKey): boolean {
    const { applier, turns } = this.#parts;
    return turns.isRunning && applier.dedup.calls.indexOf(call.id) !== undefined;
  }

  /** Returns the 429 that a write of this size would get now, or null. `queuedBytes` wait in the write queue. */
  refusalOfBytes(
    bytes: number,
    queuedBytes: number = this.#parts.writeQueue?.large.bytes ?? 0,
  ): RaftLiteError | null {
    const { commands, options, services } = this.#parts;
    const maxBytes = options.maxWaitingBytes ?? DEFAULT_MAX_WAITING_BYTES;
    return commands.bytes + queuedBytes + bytes > maxBytes ? overloadedError(services.waiting) : null;
  }

  #callRefusal(call: IdempotencyKey): RaftLiteError | null {
    const { applier, logClock, options, policy } = this.#parts;
    // This node made the key itself, to seed random numbers. The client sent none, so it must not get an error about one.
    if (call.id.startsWith(SEED_MARK)) return null;
    const times = { applied: applier.appliedTime, current: logClock.now() };
    const maxCalls = MAX_CALLS[options.isDurableObject ? "durableObject" : "process"];
    return policy.refusalOf?.(call) ?? callRefusal(call, applier.dedup.calls, times, maxCalls);
  }

  /** Answers the retry of an applied call with the call's original result. */
  async #repeat({ id, fingerprint }: IdempotencyKey, schema: number): Promise<CommandOutcome> {
    const { applier, checks, durable, knownLeader, logClock } = this.#parts;
    checks.require("repeat", "unknown");
    if (differ(applier.dedup.calls.fingerprintOf(id), fingerprint)) throw keyReusedError();
    const first = applier.dedup.calls.outcomeOf(id);
    if (first === null) throw resultLostError();
    const { schema: logged = schema, ...outcome } = first;
    if (!isSameKind(schema, logged)) throw keyReusedError();
    return { ...outcome, leader: durable.view.leader ?? knownLeader.served.leader, time: logClock.now() };
  }
}
