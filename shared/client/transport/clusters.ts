import { CLUSTER_HEADER, RESTORED_HEADER } from "../../protocol/cluster-headers.ts";
import type { ClientError } from "../errors.ts";
import { notDone } from "../errors.ts";

type ResponseHead = Pick<Response, "status"> & { readonly headers: Pick<Headers, "get"> };

/**
 * Tracks which cluster each URL leads to, and which of them is the client's own: at first, the one that responds first. A new
 * cluster replaces it if a URL that led to the old one leads to the new one, or if the new one was restored from a backup after
 * the client's last successful call. At least one URL has led to the old cluster, so URLs that all agree are accepted too.
 */
export class Clusters {
  /** True while a URL leads to a cluster that has never been the client's own. */
  hasConflict = false;
  /** True during a leader search. If its request vanishes, as a Worker's can, that costs probes only until a URL responds. */
  isSearching = false;
  /** The time of the last successful call, by the wall clock, because the monotonic one may pause while the machine sleeps. */
  reachedAt = 0;
  #own: string | null = null;
  /** The clusters that were replaced. Their nodes may outlive a restore, and count as being down. */
  readonly #former = new Set<string | null>();
  /** The cluster that each URL last named; null if it has responded without ever naming one, as nodes of 0.12 do. */
  readonly #named = new Map<string, string | null>();

  record(url: string, { status, headers }: ResponseHead): void {
    const id = headers.get(CLUSTER_HEADER);
    const before = this.#named.get(url);
    if (id === before || id === "") return;
    // A 5xx without an ID may be a proxy's.
    if (id === null && (status >= 500 || before !== undefined)) return;
    this.#named.set(url, id);
    if (id !== null && id !== this.#own) {
      const restoredAt = Date.now() - Number(headers.get(RESTORED_HEADER) ?? Number.NaN);
      if (this.#own === null || before === this.#own || restoredAt >= this.reachedAt) {
        this.#former.add(this.#own);
        this.#own = id;
        this.reachedAt = Date.now();
      }
    }
    this.#findConflict();
  }

  /** Forgets that `url` has led to another cluster, unless the probe's reply confirms it. */
  recordProbe(url: string, reply: ResponseHead | null): void {
    if (!this.isOther(url) || reply?.headers.get(CLUSTER_HEADER)) return;
    this.#named.delete(url);
    if (reply !== null) this.record(url, reply);
    this.#findConflict();
  }

  /** True until a response has shown where any URL leads. */
  get isBlank(): boolean {
    return this.#named.size === 0;
  }

  /** Whether `url` last led to a cluster other than the client's own. */
  isOther(url: string): boolean {
    return (this.#named.get(url) ?? this.#own) !== this.#own;
  }

  /** Whether the client has a cluster or is about to find one, and does not know that `url` leads to it. */
  isUnverified(url: string): boolean {
    if (this.isSearching && this.isBlank) return true;
    const id = this.#named.get(url);
    return this.#own !== null && id !== null && id !== this.#own;
  }

  /** The error for a call that cannot use `url`. Only a conflict is permanent. */
  refusal(url: string): ClientError {
    const found = [...this.#named].flatMap(([at, id]) => (id === null ? [] : `${at} is in ${id}`));
    const message = this.hasConflict
      ? `the URLs lead to different clusters (${found.join(", ")}); list the nodes of one cluster only`
      : `${url} is in a cluster that has been replaced`;
    return notDone(this.hasConflict ? 409 : 503, "foreign-cluster", message);
  }

  #findConflict(): void {
    this.hasConflict = [...this.#named].some(([url, id]) => this.isOther(url) && !this.#former.has(id));
  }
}
