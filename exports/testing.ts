/**
 * A store in memory, for the tests of a program that uses the client.
 *
 * @module raft-lite/testing
 */

export type { TestStore } from "../ec2-node/testing/test-store.ts";
export { createTestStore } from "../ec2-node/testing/test-store.ts";
