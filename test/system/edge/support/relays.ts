import type { EdgeOptions } from "./miniflare-edge.ts";

/** The objects A and B of test/worker/support/relay-worker.ts, in the place of a cluster. */
export const RELAYS: Partial<EdgeOptions> = {
  entry: "test/worker/support/relay-worker.ts",
  className: "Relay",
  binding: "RELAYS",
};
