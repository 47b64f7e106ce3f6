import type { ListedPeer } from "../../shared/node/node-options.ts";
import { DURABLE_OBJECT_BASE } from "../../shared/node/peers/discovery/durable-object-addresses.ts";
import { nodeIdProblem } from "../../shared/protocol/ids.ts";
import type { Config } from "../config/config.ts";

/**
 * The nodes' addresses in the log and in each other's lists. An object's address is the Worker's URL and the object's
 * name. The Worker's URL is RAFT_URL, by which nodes elsewhere reach it. Without RAFT_URL the addresses are stored with
 * a placeholder, and a client sees them with the URL that it used itself.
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
   * The name of the object with that address; null for a node elsewhere. An address with the placeholder counts too,
   * and so does an object that RAFT_NODES does not name, because it may be a member.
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

  /** A text with addresses, as a client sees it that reached the Worker at `workerUrl` (without a slash at the end). */
  shown(text: string, workerUrl: string): string {
    return text.replaceAll(`${DURABLE_OBJECT_BASE}/`, `${workerUrl}/`);
  }
}
