import type { RaftLiteError } from "../../shared/errors.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { readMeta } from "../../shared/storage/meta.ts";
import { existingTables } from "../../shared/storage/schema.ts";
import type { Environment } from "../config/load-environment.ts";
import type { GroupNamespace, PlatformState } from "../platform/platform-types.ts";

/**
 * Recovers a Durable Object's name if `id.name` is missing. That happens if the instance was started by its id, as
 * Cloudflare's dashboard does. A node of a standalone cluster finds its name in its storage or in RAFT_NODES. A group's
 * member learns its name from its next caller.
 */

/** The storage key under which a group's member keeps its name, if it had to learn the name from a caller. */
const LEARNED_NAME = "name";

/** Returns the name of a node in a standalone cluster (not a group), or undefined if this Durable Object is not such a node. */
export function nameOfNode(
  { id, storage }: PlatformState,
  { config, durableObjects }: Environment,
): string | undefined {
  if (id.name !== undefined) return id.name;
  if (existingTables(storage.sql).has("meta")) return readMeta(storage.sql).id;
  const idOf = (name: string) => (durableObjects as GroupNamespace).idFromName(name).toString();
  return config.nodes.find((node) => idOf(node.id) === id.toString())?.id;
}

/** Returns the name of a group's member, or undefined if the member has not learned it yet. */
export function nameOfMember({ id, storage }: PlatformState): string | undefined {
  return id.name ?? (storage.kv.get(LEARNED_NAME) as string | undefined);
}

/**
 * Stores the name that a caller supplied, if the Durable Object has no `id.name`. An alarm may later start a new instance
 * that has no name either, and no caller to supply it.
 */
export function keepLearnedName(state: PlatformState, name: string): void {
  if (nameOfMember(state) === undefined) state.storage.kv.put(LEARNED_NAME, name);
}

export function namelessError(): RaftLiteError {
  const message = "this object was opened by ID, so its name is unknown";
  return httpError(503, "unknown-node", message, { outcome: "none" });
}
