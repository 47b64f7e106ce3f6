/**
 * Starts a cluster node inside a Node process with a single call.
 *
 * @module raft-lite/node-host
 */

export type { HostedNode } from "../ec2-node/hosted-node.ts";
export { startNode } from "../ec2-node/start-node.ts";
export type { StartNodeOptions } from "../ec2-node/start-node-options.ts";
export type { TlsSettings } from "../ec2-node/tls/settings.ts";
export type { EmbeddedNode } from "../shared/node/embedded-node.ts";
export type { Timings } from "../shared/replica/defaults.ts";
export type { KeyValueStore } from "../shared/store/key-value-store.ts";
