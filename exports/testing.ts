/**
 * An in-memory store for testing programs that use the client.
 *
 * @module raft-lite/testing
 */

export type { TestStore } from "../ec2-node/testing/test-store.ts";
export { createTestStore } from "../ec2-node/testing/test-store.ts";
