import { CLUSTER_HEADER, RESTORED_HEADER } from "../../protocol/cluster-headers.ts";
import type { ClientError } from "../errors.ts";
import { notDone } from "../errors.ts";

type ResponseHead = Pick<Response, "status"> & { readonly headers: Pick<Headers, "get"> };

const NEVER = Number.NEGATIVE_INFINITY;

/**
 * Tracks which cluster each URL leads to, and which of them is the client's own: at first, the one that responds first. Only a
 * later restore from a backup can replace it, because any other cluster has neither its data nor higher fencing tokens. The
 * restored cluster must also be at a URL that has led to the old one, or be newer than the client's last successful call.
 */
export class Clusters {
  /** True while a URL leads to a cluster that has never been the client's own. */
  hasConflict = false;
  /** The time of the last successful call, by the wall clock, because the monotonic one may pause while the machine sleeps. */
  reachedAt = 0;
  /** The ID of the client's cluster; null until a response has named one. */
  own: string | null = null;
  readonly #hasSeveralUrls: boolean;
  /** The URLs that have led to the client's cluster, even if empty nodes have responded there since. */
  readonly #ownUrls = new Set<string>();
  /** The clusters that were replaced. Their nodes may outlive a restore, and count as being down. */
  readonly #former = new Set<string | null>();
  /** The cluster that each URL last named; null if it has responded without ever naming one, as a gateway may. */
  readonly #named = new Map<string, string | null>();
  /** When each restored cluster was restored, by the wall clock. The earliest estimate counts, since delays make it later. */
  readonly #restoredAt = new Map<string | null, number>();

  constructor(urlCount: number) {
    this.#hasSeveralUrls = urlCount > 1;
  }

  record(url: string, { status, headers }: ResponseHead): void {
    const id = headers.get(CLUSTER_HEADER);
    const before = this.#named.get(url);
    // A 5xx without an ID may be a proxy's.
    if (id === null && (status >= 500 || before !== undefined)) return;
    const age = id && headers.get(RESTORED_HEADER);
    if (age) {
      const at = Date.now() - Number(age);
      this.#restoredAt.set(id, Math.min(at, this.#restoredAt.get(id) ?? at));
    }
    if (id === before && id === this.own) return;
    // A node without a cluster may go on to form another one.
    if (id === "") this.#named.delete(url);
    else this.#named.set(url, id);
    if (id && id !== this.own && this.#accepts(id, url)) {
      this.#former.add(this.own);
      this.#ownUrls.clear();
      this.own = id;
      this.reachedAt = Date.now();
      for (const [at, named] of this.#named) if (named === id) this.#ownUrls.add(at);
    }
    if (id && id === this.own) this.#ownUrls.add(url);
    this.#findConflict();
  }

  /** Forgets that `url` has led to another cluster, unless the probe's reply confirms it. */
  recordProbe(url: string, reply: ResponseHead | null): void {
    if (!this.isOther(url) || reply?.headers.get(CLUSTER_HEADER)) return;
    this.#named.delete(url);
    if (reply !== null) this.record(url, reply);
    this.#findConflict();
  }

  /** Whether `url` last led to a cluster other than the client's own. */
  isOther(url: string): boolean {
    return (this.#named.get(url) ?? this.own) !== this.own;
  }

  /** Whether a response comes from another cluster. Behind a load balancer, the URL's next response may not. */
  isForeign({ headers }: ResponseHead): boolean {
    return (headers.get(CLUSTER_HEADER) || this.own) !== this.own;
  }

  /** Whether the client has a cluster, and a response comes from a node that has none. */
  isFromEmptyNode({ headers }: ResponseHead): boolean {
    return this.own !== null && headers.get(CLUSTER_HEADER) === "";
  }

  /** Whether a write to `url` could reach another cluster than the client's other writes, for all that the client knows. */
  isUnverified(url: string): boolean {
    if (this.own === null) return this.#hasSeveralUrls && this.#named.size === 0;
    const id = this.#named.get(url);
    return id !== null && id !== this.own;
  }

  /** The error for a call that cannot use `url`. Only a conflict is permanent. */
  refusal(url: string): ClientError {
    const found = [...this.#named].flatMap(([at, id]) => (id === null ? [] : `${at} is in ${id}`));
    const cause = this.hasConflict
      ? `this client uses cluster ${this.own}, but ${found.join(", ")}`
      : `${url} is not in this client's cluster ${this.own}`;
    const advice =
      "check the URLs and the nodes' data directories; to use another cluster, restart the program";
    return notDone(this.hasConflict ? 409 : 503, "foreign-cluster", `${cause}: ${advice}`);
  }

  #accepts(id: string, url: string): boolean {
    if (this.own === null) return true;
    const restoredAt = this.#restoredAt.get(id) ?? NEVER;
    const isLater = restoredAt > (this.#restoredAt.get(this.own) ?? NEVER) && !this.#former.has(id);
    return isLater && (this.#ownUrls.has(url) || restoredAt >= this.reachedAt);
  }

  #findConflict(): void {
    this.hasConflict = [...this.#named].some(([url, id]) => this.isOther(url) && !this.#former.has(id));
  }
}
