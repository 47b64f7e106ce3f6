import type { Cluster } from "../../support/process/cluster.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import type { Evictions } from "./evictions.ts";
import type { Faults } from "./faults.ts";
import type { SteadyWrites } from "./steady-writes.ts";

/** Three running nodes, and the faults to inject into them. */
export interface HistoryHarness<Node extends TestNode = TestNode> {
  readonly cluster: Cluster<Node>;
  /** The URL of a Worker that chooses a node itself. */
  readonly front?: string;
  /** Set if a node may run 0.13, whose POST /v1/kv lets a guarded delete of a missing key succeed. */
  readonly hasOlderNodes?: boolean;
  readonly faults: Faults<Node>;
  /** Background writes outside the history. No acknowledged write may be lost. */
  readonly writes?: SteadyWrites;
  /** Set if there are Durable Objects. The clients pause while it evicts, and the history fails if nothing was evicted. */
  readonly evictions?: Evictions;
  /** Runs checks that are specific to this host. Resolves with a violation, or with null. */
  readonly broken?: () => Promise<string | null>;
}
