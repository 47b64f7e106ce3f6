import { RaftLiteError } from "../errors.ts";
import type { Health, NodeStatus } from "../health/status.ts";
import { isRefusal, refusalError } from "../protocol/refusal.ts";
import { DEFAULT_TIMEOUT_MS, MAX_TIMEOUT_MS } from "../replica/defaults.ts";
import { commitUnknownError } from "../replica/refusals.ts";
import type { CommandOutcome, ReadPoint, RequestOptions } from "../replica/requests.ts";
import type { Command } from "../replica/state-machine/command.ts";
import type { StepBeforeRead } from "../replica/state-machine/kind.ts";
import { kindOf } from "../replica/state-machine/kind.ts";
import type { StateMachine } from "../replica/state-machine/state-machine.ts";
import { TEXT_SCHEMA } from "../storage/entry.ts";
import type { NodeApi } from "./api.ts";

/** The interface of a running node for the program that embeds it. */
export class EmbeddedNode<Machine extends StateMachine> {
  /** This node's replica. Access it inside `read` or `readStale`; otherwise, it may be missing acknowledged commands. */
  readonly stateMachine: Machine;
  readonly #node: NodeApi;
  /** The pending `MachineKind.stepBeforeRead`. Concurrent reads all wait for this one command, instead of each sending its own. */
  #step: Promise<void> | null = null;

  constructor(node: NodeApi, stateMachine: Machine) {
    this.#node = node;
    this.stateMachine = stateMachine;
  }

  get id(): string {
    return this.#node.id;
  }

  /**
   * Executes a command through the current leader. Resolves with the state machine's result once the command is durable on a
   * majority of nodes and applied on this node. A string is treated as a text command, as in POST /command.
   *
   * Throws a RaftLiteError if the state machine rejects the command or `NodeApi.execute` fails. If `details.outcome` is
   * "none" or the status is below 500, the command has not taken effect and never will. If the outcome is "unknown", it may
   * have taken effect or may still do so. If `details.applied` is set, the state machine failed on the command and will not
   * receive it again.
   */
  async execute<Result>(
    command: Command<Result> | string,
    options: Partial<RequestOptions> = {},
  ): Promise<CommandOutcome<Result>> {
    const { schema, bytes } = typeof command === "string" ? this.#accept(command) : command;
    const outcome = await this.#node.execute(schema, bytes, withDefaults(options));
    if (isRefusal(outcome.result)) throw refusalError(outcome.result);
    return outcome as CommandOutcome<Result>;
  }

  #accept(text: string): Command {
    const { stateMachine } = this;
    return { schema: TEXT_SCHEMA, bytes: stateMachine.acceptText?.(text) ?? new TextEncoder().encode(text) };
  }

  /**
   * Performs a linearizable read. Calls `look` once the local state machine has applied everything that was acknowledged
   * anywhere before this call, and resolves with its result. Writes nothing, unless an object's nondeterministic migration
   * must be stored first, or keys have expired. Throws the same errors as `NodeApi.read`, and rethrows any error
   * from `look`.
   */
  async read<Value>(
    look: (stateMachine: Machine) => Value,
    options: Partial<RequestOptions> = {},
  ): Promise<Value> {
    const point = await this.#node.read({ ...withDefaults(options), keys: "any" });
    const step = kindOf(this.stateMachine).stepBeforeRead?.();
    if (step) await this.#takeStep(step, withDefaults(options));
    return this.#look(look, point);
  }

  /**
   * Performs a stale read. Calls `look` with this node's state, which may be out of date. Rejects with `commit-unknown` 503
   * while the log contains possibly acknowledged commands from before the node started, and with `no-data` 503 while the
   * node has no data. Rethrows any error from `look`.
   */
  async readStale<Value>(look: (stateMachine: Machine) => Value): Promise<Value> {
    if (this.#node.undecided()) throw commitUnknownError();
    if (kindOf(this.stateMachine).stepBeforeRead?.()) return await this.read(look);
    return this.#look(look);
  }

  #look<Value>(look: (stateMachine: Machine) => Value, point?: ReadPoint): Value {
    const kind = kindOf(this.stateMachine);
    const read = () => look(this.stateMachine);
    return kind.look === undefined ? read() : kind.look(read, point);
  }

  #takeStep(step: StepBeforeRead, options: RequestOptions): Promise<void> {
    this.#step ??= step(({ schema, bytes }) => this.#node.execute(schema, bytes, options)).finally(() => {
      this.#step = null;
    });
    return this.#step;
  }

  /** Returns a consistent view of the node with the last `logLimit` commands. Pass Infinity for all commands. */
  status(logLimit = 100): NodeStatus {
    return this.#node.status(logLimit);
  }

  health(): Health {
    return this.#node.health();
  }
}

function withDefaults({
  timeoutMs = DEFAULT_TIMEOUT_MS,
  forward = true,
}: Partial<RequestOptions>): RequestOptions {
  if (timeoutMs >= 1 && timeoutMs <= MAX_TIMEOUT_MS) return { timeoutMs, forward };
  const message = `timeoutMs is ${timeoutMs}; it must be from 1 to ${MAX_TIMEOUT_MS}`;
  throw new RaftLiteError("bad-timeout", message, { status: 400 });
}
