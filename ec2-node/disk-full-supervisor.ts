import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../shared/errors.ts";
import { errorReply } from "../shared/http/reply.ts";
import type { HttpRequest } from "../shared/http/request.ts";
import { isDiskFull } from "./disk/data-directory.ts";
import { hasSpaceToStart } from "./disk/disk-space.ts";
import { nodeHttpHost } from "./http/http-host.ts";
import type { HttpServer } from "./http/server.ts";
import { listen } from "./http/server.ts";
import type { NodeParts, NodeSettings, RunningNode } from "./run-node.ts";
import { runNode } from "./run-node.ts";
import { TlsListener } from "./tls/tls-listener.ts";

/** Time between two looks at a full disk. */
const POLL_EVERY_MS = 1_000;

export interface DiskFullHooks {
  /** What a start of the node is made of. A state machine must be a new one each time. */
  readonly parts: () => Omit<NodeParts, "onFatal">;
  /** The disk is full, and the node waits for room. */
  readonly onFull: (error: RaftLiteError) => void;
  /** See `NodeParts`. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * A node that outlives a full disk. A write that finds no room ends the node, because its memory is then ahead of its disk.
 * The process stays. It answers on the node's ports that the disk is full, and starts the node anew when there is room: from
 * its disk, as after a crash.
 */
export class DiskFullSupervisor {
  #settings: NodeSettings;
  readonly #hooks: DiskFullHooks;
  #running: RunningNode | null = null;
  readonly #stopped = new AbortController();
  /** The present start, or the wait for room and the start after it. */
  #starting: Promise<void> | null = null;

  constructor(settings: NodeSettings, hooks: DiskFullHooks) {
    this.#settings = settings;
    this.#hooks = hooks;
  }

  /** Resolves once the node serves, or `stop` was called. Throws what `runNode` throws, but for a full disk. */
  start(): Promise<void> {
    this.#starting = this.#start();
    return this.#starting;
  }

  /** Stops the node, or the wait for room. One that is starting is stopped as soon as it has started. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#starting?.catch(() => undefined);
    await this.#running?.stop();
  }

  async #start(): Promise<void> {
    while (!this.#stopped.signal.aborted) {
      try {
        const parts = this.#hooks.parts();
        const running = await runNode(this.#settings, {
          ...parts,
          onMember: () => {
            // The directory may be wiped to make room. The start after that must not replace this member.
            const { replaces: _, ...joins } = this.#settings.joins ?? {};
            this.#settings = { ...this.#settings, joins };
            parts.onMember?.();
          },
          onFatal: (error) => {
            this.#starting = this.#startAgain(error);
          },
        });
        this.#running = running;
        // Where any free port was asked for, it stays the same.
        this.#settings = { ...this.#settings, port: running.port, clientPort: running.clientPort };
        return;
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        await this.#waitForSpace(error);
      }
    }
  }

  /** The node has failed. */
  async #startAgain(error: unknown): Promise<void> {
    try {
      if (!isDiskFull(error) || this.#stopped.signal.aborted) throw error;
      const running = this.#running;
      this.#running = null;
      await running?.stop();
      await this.#waitForSpace(error);
      await this.#start();
    } catch (cause) {
      this.#hooks.onFatal(cause);
    }
  }

  async #waitForSpace(error: RaftLiteError): Promise<void> {
    this.#hooks.onFull(error);
    const servers = await this.#answerMeanwhile();
    const { signal } = this.#stopped;
    do await sleep(POLL_EVERY_MS, undefined, { signal }).catch(() => undefined);
    while (!signal.aborted && !hasSpaceToStart(this.#settings.dataDirectory));
    await Promise.all(servers.map((server) => server.close(0)));
  }

  #answerMeanwhile(): Promise<HttpServer[]> {
    const { id, host, port, clientPort, tls } = this.#settings;
    const reason = "its disk is full; it goes on by itself when there is room";
    const error = new RaftLiteError("storage-full", `node ${id} does not run: ${reason}`, {
      status: 503,
      details: { outcome: "none", node: id, reason },
    });
    const handler = async (request: HttpRequest) => errorReply(nodeHttpHost, request, error);
    const ports = clientPort === null ? [port] : [port, clientPort];
    return Promise.all(
      ports.map((one) => listen({ host, port: one, handler, tls: tls && new TlsListener(tls, "clients") })),
    );
  }
}
