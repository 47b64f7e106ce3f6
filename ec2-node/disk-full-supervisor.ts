import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../shared/errors.ts";
import { errorReply, jsonReply } from "../shared/http/reply.ts";
import type { HttpRequest } from "../shared/http/request.ts";
import { isDiskFull } from "./disk/data-directory.ts";
import { hasSpaceToStart } from "./disk/disk-space.ts";
import { nodeHttpHost } from "./http/http-host.ts";
import { isLivenessProbe } from "./http/liveness-route.ts";
import type { HttpServer } from "./http/server.ts";
import { listen } from "./http/server.ts";
import type { NodeParts, NodeSettings } from "./node-settings.ts";
import type { RunningNode } from "./run-node.ts";
import { runNode } from "./run-node.ts";
import { TlsListener } from "./tls/tls-listener.ts";

/** How often a full disk is checked for free space. */
const POLL_EVERY_MS = 1_000;

export interface DiskFullHooks {
  /**
   * Returns the node's state machine and callbacks. It is called again at each restart, and must then return a new state
   * machine, because the old one may be ahead of the disk.
   */
  readonly parts: () => Omit<NodeParts, "onFatal">;
  /** The disk is full, and the node waits for free space. */
  readonly onFull: (error: RaftLiteError) => void;
  /** See `NodeParts`. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Keeps the process alive while the disk is full. A write that fails for lack of space stops the node, because its memory
 * is then ahead of its disk. The supervisor then answers `storage-full` on the node's ports. When there is free space again,
 * it restarts the node from its disk, as after a crash.
 */
export class DiskFullSupervisor {
  #settings: NodeSettings;
  readonly #hooks: DiskFullHooks;
  #running: RunningNode | null = null;
  readonly #stopped = new AbortController();
  /** The current start, including any wait for free space before it. */
  #starting: Promise<void> | null = null;

  constructor(settings: NodeSettings, hooks: DiskFullHooks) {
    this.#settings = settings;
    this.#hooks = hooks;
  }

  /** Resolves once the node serves, or `stop` was called. Throws what `runNode` throws, except for a full disk. */
  start(): Promise<void> {
    this.#starting = this.#start();
    return this.#starting;
  }

  /** Stops the node, or the wait for free space. A node that is starting is stopped as soon as it has started. */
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
            // The node is now a member, so drop `replaces` (the `--replace` flag) from the settings for later restarts.
            // Otherwise, if the operator wiped the directory to free space, the restarted node would request the replacement
            // a second time, and could replace the member that it has just become.
            const { replaces: _, ...joins } = this.#settings.joins ?? {};
            this.#settings = { ...this.#settings, joins };
            parts.onMember?.();
          },
          onFatal: (error) => {
            this.#starting = this.#startAgain(error);
          },
        });
        this.#running = running;
        // A node that was given port 0 keeps its port across restarts.
        this.#settings = { ...this.#settings, port: running.port, clientPort: running.clientPort };
        return;
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        await this.#waitForSpace(error);
      }
    }
  }

  /** Handles a fatal error of the node: restarts it once a full disk has space again, and reports any other error. */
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
    const servers = await this.#serveStorageFull();
    const { signal } = this.#stopped;
    do await sleep(POLL_EVERY_MS, undefined, { signal }).catch(() => undefined);
    while (!signal.aborted && !hasSpaceToStart(this.#settings.dataDirectory));
    await Promise.all(servers.map((server) => server.close(0)));
  }

  #serveStorageFull(): Promise<HttpServer[]> {
    const { id, host, port, clientPort, tls } = this.#settings;
    const reason = "its disk is full; it resumes automatically when space is available";
    const error = new RaftLiteError("storage-full", `node ${id} is not running: ${reason}`, {
      status: 503,
      details: { outcome: "none", node: id, reason },
    });
    const handler = async (request: HttpRequest) =>
      isLivenessProbe(request.method, nodeHttpHost.sentPath?.(request))
        ? jsonReply(nodeHttpHost, { ok: true, node: id })
        : errorReply(nodeHttpHost, request, error);
    const ports = clientPort === null ? [port] : [port, clientPort];
    return Promise.all(
      ports.map((one) => listen({ host, port: one, handler, tls: tls && new TlsListener(tls, "clients") })),
    );
  }
}
