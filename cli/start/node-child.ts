import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import type { ChaosRequest, SupervisorMessage } from "../chaos/messages.ts";
import { endOf } from "../support/process/process-tree.ts";
import { supervisedEnvironment } from "../support/process/supervision.ts";
import type { LocalNode } from "./start-options.ts";

/** A node in a process of its own. It stops cleanly after `release`, and when this process dies. */
export class NodeChild {
  /** Resolves with the exit code or signal, as text for display. */
  readonly ended: Promise<string>;
  readonly #process: ChildProcess;

  constructor(node: LocalNode, onLine: (line: string) => void, onRequest: (request: ChaosRequest) => void) {
    this.#process = spawn(process.execPath, [...process.execArgv, process.argv[1] ?? "", ...node.args], {
      stdio: ["ignore", "pipe", "pipe", "ipc"],
      env: supervisedEnvironment(),
    });
    const { stdout, stderr } = this.#process;
    const read = Promise.all([
      stdout && onLines(stdout, onLine),
      stderr && onLines(stderr, (line) => onLine(`[Node ${node.id}] ${line}`)),
    ]);
    this.#process.on("message", (request) => onRequest(request as ChaosRequest));
    // Also wait for the child's remaining output. The `close` event cannot be used for that, because it is not emitted after
    // `disconnect`.
    this.ended = endOf(this.#process).finally(() => read);
  }

  /** Sends an IPC message to the child. The message is dropped if the child has exited. */
  send(message: SupervisorMessage): void {
    this.#process.send(message, () => undefined);
  }

  /**
   * Requests a clean stop by closing the IPC channel. A signal would not do: CTRL+C has already signalled the child, and a
   * second signal stops it at once.
   */
  release(): void {
    if (this.#process.connected) this.#process.disconnect();
  }

  kill(): void {
    this.#process.kill("SIGKILL");
  }
}

/** Calls `onLine` for every line of a stream, also for an unfinished last one. Resolves at the end of the stream. */
function onLines(input: Readable, onLine: (line: string) => void): Promise<void> {
  return new Promise((resolve) => createInterface({ input }).on("line", onLine).on("close", resolve));
}
