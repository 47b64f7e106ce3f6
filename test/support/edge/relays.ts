import type { EdgeOptions } from "./miniflare-edge.ts";

/** Options that run the Durable Objects A and B of test/worker/support/relay-worker.ts instead of a cluster. */
export const RELAYS: Partial<EdgeOptions> = {
  entry: "test/worker/support/relay-worker.ts",
  className: "Relay",
  binding: "RELAYS",
};
