/** The client library's internal keys. Nodes recognise them, so that a token that is limited to a prefix can still use them. */

/** The prefix of all of them. */
export const OWN_KEYS = ".raft-lite/";
/** The prefix of a lock's guard key. The lock's name follows. */
export const LOCK_KEYS = ".raft-lite/locks/";
/** Appended to a lock's guard key to form the prefix of its queue's keys. */
export const QUEUE_KEYS = "/.queue/";
/**
 * The prefix of the receipt keys, which record whether a write of `Client.update` was executed. A session id, a slash and a
 * number follow.
 */
export const RECEIPT_KEYS = ".raft-lite/receipts/";

/** Whether a waiter holds this key. Unlike `isQueueKey`, it tells such a key from that of a lock with `/.queue/` in its name. */
export function isWaiterKey(key: string): boolean {
  return key.startsWith(LOCK_KEYS) && /\/\.queue\/(tail|(places|markers)\/[0-9a-f-]{36})$/.test(key);
}

export function isQueueKey(key: string): boolean {
  return key.startsWith(LOCK_KEYS) && key.includes(QUEUE_KEYS);
}

/** Whether a key that a session holds stands for a lock or a registration, rather than for a waiter or a receipt. */
export function isLockKey(key: string): boolean {
  return !isQueueKey(key) && !key.startsWith(RECEIPT_KEYS);
}

/** Returns the same name for a lock's key and for its guard key. */
export function lockNameOf(key: string): string {
  return key.startsWith(LOCK_KEYS) ? key.slice(LOCK_KEYS.length) : key;
}
