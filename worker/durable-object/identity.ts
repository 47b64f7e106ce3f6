import type { NodeOptions } from "../../shared/node/node-options.ts";
import type { Config } from "../config/config.ts";
import type { Environment } from "../config/load-environment.ts";
import { PeerBackoff } from "../peers/peer-backoff.ts";
import type { PlatformStub } from "../platform/platform-types.ts";

/** Which node of which cluster an object is. */
export interface EdgeIdentity {
  readonly id: string;
  /** The object's name, which is what log lines call the node. */
  readonly label: string;
  readonly config: Config;
  /** Returns a new stub of a peer. The platform does not repeat its calls. */
  stubOf(id: string): PlatformStub;
  /** For all calls to peers. */
  readonly backoff: PeerBackoff;
  /** The options in which a group's member differs from a node of the single cluster. */
  readonly group?: Partial<NodeOptions> & Required<Pick<NodeOptions, "founding">>;
}

export const NO_RETRY = { maxRetries: 0 } as const;

/** In the single cluster an object's name is its node's id. */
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
