import { classifyError, forbidsRetry } from "../../shared/groups/platform-error.ts";
import { TransportError } from "../../shared/replica/ports.ts";
import { logFailedRequest } from "../platform/platform-log.ts";

/** The first pause after a Durable Object was overloaded. Each further refusal doubles it, up to the maximum. */
const FIRST_PAUSE_MS = 500;
const MAX_PAUSE_MS = 8000;

interface RefusedRpc {
  readonly reason: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly pauseMs: number;
}

/** Backs off RPCs to a peer Durable Object that the platform refuses because of overload or a limit. */
export class PeerBackoff {
  readonly #nameOf: (id: string) => string;
  readonly #refusals = new Map<string, RefusedRpc>();

  /** `nameOf`: the name of a peer's Durable Object, for the log. */
  constructor(nameOf: (id: string) => string = (id) => id) {
    this.#nameOf = nameOf;
  }

  /** Whether the platform has recently refused the last RPC to this peer. */
  isRefused(id: string): boolean {
    return this.#refusalWithin(id, 2 * MAX_PAUSE_MS) !== undefined;
  }

  /** Calls `send`, unless the peer is in its backoff. In that case rejects with the TransportError `refused`. */
  async send<Result>(id: string, send: () => Promise<Result>): Promise<Result> {
    const paused = this.#refusalWithin(id);
    if (paused !== undefined)
      throw new TransportError("refused", `RPCs to ${id} are paused: ${paused.reason}`);
    try {
      const result = await send();
      this.#refusals.delete(id);
      return result;
    } catch (error) {
      this.#recordFailure(id, error);
      throw error;
    }
  }

  #recordFailure(id: string, error: unknown): void {
    const found = classifyError(error);
    // Back off only for overload and limit errors. Ignore an error during a running backoff: its RPC was sent before the
    // backoff began, and must not double it again.
    if (!forbidsRetry(found) || this.#refusalWithin(id) !== undefined) return;
    const before = this.#refusalWithin(id, 2 * MAX_PAUSE_MS);
    const pauseMs = before === undefined ? FIRST_PAUSE_MS : Math.min(2 * before.pauseMs, MAX_PAUSE_MS);
    this.#refusals.set(id, { reason: found.reason, at: Date.now(), pauseMs });
    logFailedRequest(this.#nameOf(id), found);
  }

  /**
   * Returns the peer's last refusal, if it is more recent than `limitMs` (default: its backoff). Setting the clock back does
   * not extend that time.
   */
  #refusalWithin(id: string, limitMs?: number): RefusedRpc | undefined {
    const refusal = this.#refusals.get(id);
    if (refusal === undefined) return undefined;
    return Math.abs(Date.now() - refusal.at) < (limitMs ?? refusal.pauseMs) ? refusal : undefined;
  }
}
