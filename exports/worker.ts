/**
 * Runs a cluster of Durable Objects, or named groups of three, in your own Worker project. It does not import any
 * platform modules: your program passes in `DurableObject`.
 *
 * @module raft-lite/worker
 */

export type { EmbeddedNode } from "../shared/node/embedded-node.ts";
export type { KeyValueStore } from "../shared/store/key-value-store.ts";
export type { Settings } from "../worker/config/settings.ts";
export type {
  RaftObject,
  RaftObjectClass,
  RaftObjectOptions,
} from "../worker/durable-object/create-raft-object.ts";
export { createRaftObject } from "../worker/durable-object/create-raft-object.ts";
export type { MethodOptions, RaftWorker, RaftWorkerOptions } from "../worker/front/create-raft-worker.ts";
export { createRaftWorker } from "../worker/front/create-raft-worker.ts";
export type { BackupOptions, GroupBackup } from "../worker/groups/backups/bucket.ts";
export type { RaftObjectBackups, RestoreResult, RestoreSource } from "../worker/groups/backups/methods.ts";
export type {
  RaftGroupMember,
  RaftGroups,
  RaftGroupsOptions,
  RaftMachineGroups,
  RaftMachineGroupsOptions,
  RaftObjectCopies,
} from "../worker/groups/create-raft-groups.ts";
export { createRaftGroups } from "../worker/groups/create-raft-groups.ts";
export type { GroupHandle, GroupMachine } from "../worker/groups/handle.ts";
export type { GroupPlace } from "../worker/groups/places.ts";
export type { DurableObjectBase } from "../worker/platform/platform-types.ts";
