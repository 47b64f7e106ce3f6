import type { NodeApi } from "../../shared/node/api.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import { noLeaderError } from "../../shared/replica/refusals.ts";
import { LEADERLESS_HEADER } from "../http/headers.ts";

const POLL_MS = 10;

/**
 * Limits how long one request waits at a node that knows no leader, so that the Worker has time to look for another node
 * (front/leader-search.ts). The request waits outside the node, so a refusal proves that nothing was executed.
 */
export class LeaderWait {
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

  /** Returns the node for this request's routes. It has all of the node's members, and those that need a leader wait first. */
  waitingNode(): NodeApi {
    const node = this.#node;
    const overrides: Partial<NodeApi> = {
      execute: async (schema, bytes, options) =>
        await node.execute(schema, bytes, await this.#afterWait(options)),
      read: async (options) => await node.read(await this.#afterWait(options)),
      renew: async (timer, options) => await node.renew(timer, await this.#afterWait(options)),
      backup: async (options) => await node.backup(options.stale ? options : await this.#afterWait(options)),
      members: async (change, timeoutMs) =>
        await node.members(change, (await this.#afterWait({ timeoutMs, forward: true })).timeoutMs),
      // Turns off the lock routes' pairs of commands, in case this node is elected meanwhile. A lock's transaction is not
      // forwarded, so it would skip the wait and overtake the creation of its session.
      isCaughtUpLeader: false,
    };
    return new Proxy<NodeApi>(node, {
      get(_, name: keyof NodeApi): unknown {
        const member = overrides[name] ?? node[name];
        // The node's methods use private fields, which a proxy lacks.
        return typeof member === "function" ? member.bind(node) : member;
      },
    });
  }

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
