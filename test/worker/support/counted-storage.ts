/**
 * The billed storage operations of a Durable Object: see "SQLite storage backend" in
 * developers.cloudflare.com/durable-objects/platform/pricing.
 */
export interface StorageCounts {
  transactions: number;
  rowsRead: number;
  rowsWritten: number;
  alarmsSet: number;
  alarmsDeleted: number;
  /** The time of the pending alarm, or null if there is none. */
  alarmAt: number | null;
}

/** Replaces the methods of the storage by ones that count. */
export function countStorage(storage: DurableObjectStorage, count: StorageCounts): void {
  /** Rows that the transaction under way has written; null outside of one. */
  let written: number | null = null;
  const wrote = (rows: number) => {
    count.rowsWritten += rows;
    // Outside a transaction, each statement counts as its own transaction.
    if (written === null) count.transactions += rows > 0 ? 1 : 0;
    else written += rows;
  };
  replace(storage, "transactionSync", (plain) => (work) => {
    written = 0;
    try {
      return plain(work);
    } finally {
      if (written > 0) count.transactions++;
      written = null;
    }
  });
  countSql(storage.sql, count, wrote);
  countKeyValues(storage.kv, count, wrote);
  replace(storage, "setAlarm", (plain) => (at, ...options) => {
    count.alarmsSet++;
    count.alarmAt = Number(at);
    return plain(at, ...options);
  });
  replace(storage, "deleteAlarm", (plain) => (...options) => {
    if (count.alarmAt !== null) count.alarmsDeleted++;
    count.alarmAt = null;
    return plain(...options);
  });
}

function countSql(sql: SqlStorage, count: StorageCounts, wrote: (rows: number) => void): void {
  const open: { readonly rowsRead: number }[] = [];
  const settle = () => {
    for (const cursor of open.splice(0)) count.rowsRead += cursor.rowsRead;
  };
  replace(sql, "exec", (plain) => (query, ...bindings) => {
    const cursor = plain(query, ...bindings);
    // Do not count Miniflare's own table, to which it writes the Durable Object's name at every construction.
    if (query.includes("__miniflare_")) return cursor as never;
    wrote(cursor.rowsWritten);
    // Count the rows in a microtask: a cursor reads them as it is consumed, which the platform requires before the next
    // `await`.
    if (open.push(cursor) === 1) queueMicrotask(settle);
    return cursor as never;
  });
}

/** Counts the operations of the key-value API. Each key counts as one row, because it is stored in a hidden table. */
function countKeyValues(kv: SyncKvStorage, count: StorageCounts, wrote: (rows: number) => void): void {
  replace(kv, "get", (plain) => (key) => {
    count.rowsRead++;
    return plain(key) as never;
  });
  replace(kv, "list", (plain) => (options) => {
    const pairs = [...plain(options)];
    count.rowsRead += pairs.length;
    return pairs as never;
  });
  replace(kv, "put", (plain) => (key, value) => {
    plain(key, value);
    wrote(1);
  });
  replace(kv, "delete", (plain) => (key) => {
    const existed = plain(key);
    wrote(Number(existed));
    return existed;
  });
}

function replace<Owner, Name extends keyof Owner>(
  owner: Owner,
  name: Name,
  around: (plain: Owner[Name]) => Owner[Name],
): void {
  const plain = (owner[name] as () => unknown).bind(owner) as Owner[Name];
  Object.defineProperty(owner, name, { value: around(plain) });
}
