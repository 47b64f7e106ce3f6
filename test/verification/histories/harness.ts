import type { Cluster } from "../../support/process/cluster.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import type { Evictions } from "./evictions.ts";
import type { Faults } from "./faults.ts";
import type { SteadyWrites } from "./steady-writes.ts";

/** Three real nodes that have been started, and what befalls them. */
export interface HistoryHarness<Node extends TestNode = TestNode> {
  readonly cluster: Cluster<Node>;
  readonly faults: Faults<Node>;
  /** Writes beside the history, of which none may be lost. */
  readonly writes?: SteadyWrites;
  /** Where there are objects. The clients keep its lulls, and the history fails without an eviction. */
  readonly evictions?: Evictions;
  /** What only this host's nodes could have broken; null when nothing is. */
  readonly broken?: () => Promise<string | null>;
}
