import type { NodeOptions } from "../../shared/membership/node-options.ts";
import type { Config } from "../config/config.ts";
import type { Environment } from "../config/load-environment.ts";
import { PeerBackoff } from "../peers/peer-backoff.ts";
import type { PlatformStub } from "../platform/platform-types.ts";

/** Identifies the node and the cluster that a Durable Object belongs to. */
export interface EdgeIdentity {
  readonly id: string;
  /** The Durable Object's name, which identifies the node in log lines. */
  readonly label: string;
  readonly config: Config;
  /** Returns a new stub for a peer, with the platform's automatic retries disabled. */
  stubOf(id: string): PlatformStub;
  /** The backoff state for all RPCs to peers. */
  readonly backoff: PeerBackoff;
  /** Returns a warning that the node itself does not know of, for /health, or null. */
  readonly warning?: (() => string | null) | undefined;
  /** Set only for a group's member: the node options that differ from those of a standalone cluster. */
  readonly group?: Partial<NodeOptions> & Required<Pick<NodeOptions, "start">>;
}

export const NO_RETRY = { maxRetries: 0 } as const;

/** Returns the identity of a node in a standalone cluster (not a group). Its node id is the Durable Object's name. */
export function identifyNode({ config, durableObjects }: Environment, name: string): EdgeIdentity {
  return {
    id: name,
    label: name,
    config,
    backoff: new PeerBackoff(),
    stubOf(id) {
      const locationHint = config.nodes.find((node) => node.id === id)?.location;
      return durableObjects.getByName(id, { retry: NO_RETRY, ...(locationHint && { locationHint }) });
    },
  };
}
