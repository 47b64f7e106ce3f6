// For programs whose own `lib` has no Symbol.asyncDispose yet.
/// <reference lib="esnext.disposable" preserve="true" />

import { RaftLiteError } from "../shared/errors.ts";
import { LogLines } from "../shared/health/log/log-lines.ts";
import { credentialWarnings } from "../shared/http/access/credential-warnings.ts";
import { EmbeddedNode } from "../shared/node/embedded-node.ts";
import type { NodeEventSink } from "../shared/replica/observe/events.ts";
import type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../shared/store/key-value-store.ts";
import { warn } from "../shared/text/warn.ts";
import { NODE_STORE_LIMITS } from "./defaults.ts";
import { systemClock } from "./host.ts";
import type { NodeSettings } from "./node-settings.ts";
import type { RunningNode } from "./run-node.ts";
import { runNode } from "./run-node.ts";
import type { StartNodeOptions } from "./start-node-options.ts";
import { readStartNodeOptions } from "./start-node-options.ts";
import { NodeTls } from "./tls/node-tls.ts";

/**
 * How often the logger is polled. Under load it replaces the lines for individual Raft entries with a summary, and the poll
 * lets it print a summary that is due.
 */
const POLL_MS = 250;

/** A node in this process, with its HTTP server. */
export class HostedNode<Machine extends StateMachine> extends EmbeddedNode<Machine> {
  readonly #running: RunningNode;
  readonly #atStop: () => void;
  #stopped: Promise<void> | undefined;

  /** Use `startNode`. */
  constructor(running: RunningNode, stateMachine: Machine, atStop: () => void) {
    super(running.node, stateMachine);
    this.#running = running;
    this.#atStop = atStop;
  }

  /** The base URL for reaching the node from this machine. */
  get url(): string {
    return this.#running.url;
  }

  get port(): number {
    return this.#running.port;
  }

  /** The dedicated client port, or null if there is none. */
  get clientPort(): number | null {
    return this.#running.clientPort;
  }

  /**
   * Transfers leadership, completes pending requests where possible, and releases all resources. This takes at most two
   * seconds unless the disk stalls. Call it on SIGTERM and SIGINT, although killing the process does not lose acknowledged
   * writes. Safe to call more than once. Rejects if the disk has failed.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#running.stop().finally(this.#atStop);
    return this.#stopped;
  }

  /** Supports `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/** Does the work of `startNode`. */
export async function startHostedNode<Machine extends StateMachine = KeyValueStore>(
  options: StartNodeOptions<Machine>,
): Promise<HostedNode<Machine>> {
  let settings: NodeSettings;
  try {
    settings = readStartNodeOptions(options);
  } catch (error) {
    throw namingOptions(error);
  }
  // The cast is safe: `Machine` defaults to `KeyValueStore` exactly when no state machine is given.
  const stateMachine =
    options.stateMachine ?? (new KeyValueStore(NODE_STORE_LIMITS) as StateMachine as Machine);
  const { log, onEvent, fetch, alarm } = options;
  const lines =
    log &&
    new LogLines({
      id: settings.id,
      format: "text",
      verbose: false,
      omitsValues: settings.token !== null,
      wallTime: systemClock.wallTime,
      write: log,
    });
  const poll = lines && setInterval(() => lines.poll(systemClock.now()), POLL_MS).unref();
  const report: NodeEventSink = (event) => {
    lines?.report(event);
    onEvent?.(event);
    const { trace } = event;
    if (trace.type === "program-failed" && !lines && !onEvent)
      console.error(`[Node ${settings.id}] ${trace.what} failed: ${trace.error}`);
    if (trace.type === "notice" && trace.isAboutProgram && !lines && !onEvent)
      console.error(`[Node ${settings.id}] ${trace.message}`);
  };
  let tls: NodeTls | undefined;
  const atStop = () => {
    clearInterval(poll);
    tls?.close();
  };
  try {
    tls = options.tls && new NodeTls(options.tls, (trace) => report({ now: systemClock.now(), trace }));
    const running = await runNode(
      { ...settings, tls },
      {
        stateMachine,
        fetch:
          fetch &&
          ((node) => {
            const embedded = new EmbeddedNode(node, stateMachine);
            return (request) => fetch(request, embedded);
          }),
        alarm: alarm && ((node) => alarm(new EmbeddedNode(node, stateMachine))),
        onEvent: report,
        countEntries: onEvent ? undefined : (...counted) => lines?.count(...counted) ?? true,
        onAlone: () =>
          report({ now: systemClock.now(), trace: { type: "notice", message: aloneText(settings) } }),
        onFatal: options.onFatal ?? throwUncaught,
        onRequestError: options.onRequestError,
      },
    );
    for (const name of ["secret", "token"] as const) {
      const given = settings[name];
      credentialWarnings(name, typeof given === "function" ? given() : (given ?? "")).forEach(warn);
    }
    return new HostedNode(running, stateMachine, atStop);
  } catch (error) {
    atStop();
    throw namingOptions(error);
  }
}

function aloneText({ id, dataDirectory }: NodeSettings): string {
  return (
    `${id} was first started without peers, so ${dataDirectory} holds a cluster of ${id} alone. To keep its data, start the ` +
    "other nodes with empty directories and the option join. To discard its data and start afresh, remove that directory"
  );
}

const OPTION_NAMES: Readonly<Record<string, string>> = {
  "--id": "id",
  "--host": "host",
  "--port": "port",
  "--client-port": "clientPort",
  "--data-dir": "dataDir",
  "--secret-file": "secret",
  "--tls-ca": "tls.caFile",
  "--tls-optional": "tls.optional",
};

/** Rewrites the flags of `raft-lite node` in a startup error as the matching options of `startNode`. */
function namingOptions(error: unknown): unknown {
  if (!(error instanceof RaftLiteError)) return error;
  const message = error.message.replace(/(?<=[ (])--[a-z-]+/g, (flag) =>
    flag in OPTION_NAMES ? `the ${OPTION_NAMES[flag]} option` : flag,
  );
  if (error.stack !== undefined) error.stack = error.stack.replace(error.message, () => message);
  error.message = message;
  return error;
}

function throwUncaught(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}
