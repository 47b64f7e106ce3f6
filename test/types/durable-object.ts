import type { DurableObject } from "cloudflare:workers";
import type { RaftObject } from "../../worker/durable-object/create-raft-object.ts";
import type { RaftWorker } from "../../worker/front/create-raft-worker.ts";
import type {
  DurableObjectBase,
  PlatformBucket,
  PlatformNamespace,
  PlatformState,
} from "../../worker/platform/platform-types.ts";

/**
 * The package describes the platform's types for Durable Objects and Workers only structurally. This file compiles only if
 * the real types match; it is never run.
 */
export function asObjectState(state: DurableObjectState): PlatformState {
  return state;
}

export function asObjectNamespace(
  namespace: DurableObjectNamespace<DurableObject & RaftObject>,
): PlatformNamespace {
  return namespace;
}

export function asBase(base: typeof DurableObject): DurableObjectBase {
  return base;
}

export function asExportedHandler(worker: RaftWorker): ExportedHandler<{ readonly MINE: string }> {
  return worker;
}

export function asBucket(bucket: R2Bucket): PlatformBucket {
  return bucket;
}
