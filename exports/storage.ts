/**
 * Storage for the log, term, vote and state. Its interface is the subset of a Durable Object's storage API that Raft Lite
 * uses. SqliteStorage provides most of an adapter for any synchronous SQLite library.
 *
 * @module raft-lite/storage
 */

export type { DurableStorage, SqlBinding, SqlCursor, SqlStorage, SqlValue } from "../shared/storage/port.ts";
export type { SqliteBinding, SqliteDatabase, SqliteStatement } from "../shared/storage/sqlite.ts";
export { SqliteStorage } from "../shared/storage/sqlite.ts";
