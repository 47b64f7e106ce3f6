import type { Forward, ForwardResult } from "../messages.ts";

type Command = Forward["commands"][number];

/** What a waiting command costs besides its payload. */
export const BYTES_PER_COMMAND = 256;

/** The `Forward` messages whose commands wait for the leader's log, in order of arrival. */
export class ForwardQueue {
  readonly #maxBytes: () => number;
  /** The first message may have results for its first commands. */
  readonly #messages: { readonly forward: Forward; readonly results: ForwardResult[] }[] = [];
  /** The `keyOf` each queued command that has no result yet. */
  readonly #waitingKeys = new Set<string>();
  #bytes = 0;

  /** Messages that arrive while `maxBytes` are waiting are dropped, and their senders retry. */
  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes;
  }

  get isEmpty(): boolean {
    return this.#messages.length === 0;
  }

  /**
   * Queues a message. `results` are those of its first commands, and must be empty unless the queue is.
   *
   * A sender repeats unanswered commands every second. Copies of waiting commands are dropped, and get no result.
   */
  add(message: Forward, results: ForwardResult[]): void {
    if (this.#bytes >= this.#maxBytes()) return;
    const commands = message.commands.filter((command) => !this.#waitingKeys.has(keyOf(message, command)));
    if (commands.length === 0) return;
    // A command's bytes may be a view of the whole message. Copy them, or the dropped commands would stay in memory uncounted.
    const hasDropped = commands.length < message.commands.length;
    const kept = hasDropped ? commands.map(withOwnBytes) : commands;
    this.#messages.push({ forward: { ...message, commands: kept }, results });
    for (const command of kept.slice(results.length)) {
      this.#waitingKeys.add(keyOf(message, command));
      this.#bytes += command.bytes.length + BYTES_PER_COMMAND;
    }
  }

  /** Passes the oldest command to `propose`. Returns its message once all commands of that message have a result. */
  proposeNext(
    propose: (forward: Forward, command: Command) => ForwardResult,
  ): { readonly forward: Forward; readonly results: readonly ForwardResult[] } | undefined {
    const { forward, results } = this.#messages[0]!;
    // Results are in the order of the commands, so this is the first command without one.
    const command = forward.commands[results.length]!;
    this.#waitingKeys.delete(keyOf(forward, command));
    this.#bytes -= command.bytes.length + BYTES_PER_COMMAND;
    results.push(propose(forward, command));
    return results.length === forward.commands.length ? this.#messages.shift() : undefined;
  }
}

function keyOf({ from, boot }: Forward, { sequence }: Command): string {
  return `${from} ${boot} ${sequence}`;
}

function withOwnBytes(command: Command): Command {
  return { ...command, bytes: new Uint8Array(command.bytes) };
}
