import { DURABLE_OBJECT_BASE } from "../../shared/protocol/durable-object-base.ts";
import { nodeIdProblem } from "../../shared/protocol/ids.ts";
import type { ListedPeer } from "../../shared/replica/options.ts";
import type { Config } from "../config/config.ts";

/**
 * The nodes' addresses in the log and in peer lists. A Durable Object's address is the Worker's URL plus the node's name.
 * The Worker's URL is RAFT_URL, at which external nodes reach it. Without RAFT_URL the addresses are stored with a
 * placeholder, which is replaced for each client by the URL that the client used.
 */
export class Addresses {
  readonly #config: Config;
  readonly #base: string;

  constructor(config: Config) {
    this.#config = config;
    this.#base = config.url ?? DURABLE_OBJECT_BASE;
  }

  of(id: string): string {
    const url = this.#config.nodes.find((node) => node.id === id)?.url;
    return url ?? `${this.#base}/${id}`;
  }

  /**
   * Returns the name of the Durable Object at this address, or null for an external node. The address may begin with the
   * Worker's URL, or with the placeholder that is stored if RAFT_URL is unset. The name need not be in RAFT_NODES, because a
   * node that was taken off that list may still be a member.
   */
  nodeIdAt(address: string): string | null {
    if (this.#config.nodes.some(({ url }) => url === address)) return null;
    for (const base of [this.#base, DURABLE_OBJECT_BASE]) {
      const id = address.startsWith(`${base}/`) ? address.slice(base.length + 1) : "";
      if (nodeIdProblem(id) === null) return id;
    }
    return null;
  }

  peersOf(self: string): ListedPeer[] {
    return this.#config.nodes.filter(({ id }) => id !== self).map(({ id }) => ({ id, address: this.of(id) }));
  }

  /** Replaces the placeholder in a text's addresses with `workerUrl`, the URL that the client used (without a trailing slash). */
  shown(text: string, workerUrl: string): string {
    return text.replaceAll(`${DURABLE_OBJECT_BASE}/`, `${workerUrl}/`);
  }
}
