import type { NodeApi } from "../../shared/node/api.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import { noLeaderError } from "../../shared/replica/refusals.ts";
import { LEADERLESS_HEADER } from "../http/headers.ts";

const POLL_MS = 10;

/** The node's operations that need a leader. */
export type LeaderOperations = Pick<RaftNode, "execute" | "read" | "renew" | "backup" | "members">;

/**
 * Limits how long one request waits at a node that knows no leader, so that the Worker has time to look for another node
 * (front/leader-search.ts). The request waits outside the node, so a refusal proves that nothing was executed.
 */
export class LeaderWait implements LeaderOperations {
  readonly #node: RaftNode;
  readonly #waitMs: number;
  /** All operations of the request share one wait, so none is refused after another has run. */
  #waited: Promise<number> | undefined;
  /** The request's timeout, if the request was refused. */
  #refusedTimeoutMs: number | undefined;

  constructor(node: RaftNode, waitMs: number) {
    this.#node = node;
    this.#waitMs = waitMs;
  }

  execute: NodeApi["execute"] = async (schema, bytes, options) =>
    await this.#node.execute(schema, bytes, await this.#afterWait(options));

  read: NodeApi["read"] = async (options) => await this.#node.read(await this.#afterWait(options));

  renew: RaftNode["renew"] = async (timer, options) =>
    await this.#node.renew(timer, await this.#afterWait(options));

  backup: RaftNode["backup"] = async (options) =>
    await this.#node.backup(options.stale ? options : await this.#afterWait(options));

  members: RaftNode["members"] = async (remove, timeoutMs) =>
    await this.#node.members(remove, (await this.#afterWait({ timeoutMs, forward: true })).timeoutMs);

  /** Marks the response if the request was refused. */
  mark(response: Response): Response {
    if (this.#refusedTimeoutMs !== undefined)
      response.headers.set(LEADERLESS_HEADER, String(this.#refusedTimeoutMs));
    return response;
  }

  /** Resolves with the options that remain after the wait. A request that must not be forwarded never waits for a leader. */
  async #afterWait<Options extends { readonly timeoutMs: number; readonly forward: boolean }>(
    options: Options,
  ): Promise<Options> {
    if (!options.forward) return options;
    this.#waited ??= this.#wait(options.timeoutMs);
    return { ...options, timeoutMs: Math.max(1, options.timeoutMs - (await this.#waited)) };
  }

  async #wait(timeoutMs: number): Promise<number> {
    const node = this.#node;
    const start = Date.now();
    // The first election takes longer, because it also creates the other Durable Objects.
    const waitMs = node.clusterId === null ? timeoutMs / 2 : Math.min(this.#waitMs, timeoutMs / 2);
    while (node.leader === null && !node.isOutside) {
      if (Date.now() - start >= waitMs) {
        this.#refusedTimeoutMs = timeoutMs;
        throw noLeaderError("No leader is known", "none", null);
      }
      node.wake();
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    return Date.now() - start;
  }
}
