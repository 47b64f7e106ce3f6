/**
 * Storage for the log, term, vote and state. Its interface is the subset of a Durable Object's storage API that Raft Lite
 * uses. SqliteStorage provides most of an adapter for any synchronous SQLite library.
 *
 * @module raft-lite/storage
 */

export type { LogEntry, Origin, Payload, UncountedEntry } from "../shared/storage/entry.ts";
export type { StoreIdentity } from "../shared/storage/log-opening.ts";
export { LogStore } from "../shared/storage/log-store.ts";
export type { PlacedConfiguration } from "../shared/storage/log-summary.ts";
export type { DurableStorage, SqlBinding, SqlCursor, SqlStorage, SqlValue } from "../shared/storage/port.ts";
export type { SqliteBinding, SqliteDatabase, SqliteStatement } from "../shared/storage/sqlite.ts";
export { SqliteStorage } from "../shared/storage/sqlite.ts";
