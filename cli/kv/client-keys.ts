import type { Entry } from "../../shared/client/entry.ts";
import { MAX_KEY_BYTES } from "../../shared/client/input.ts";
import { CONSUL_LOCK_FLAGS } from "../../shared/client/lock-keys.ts";
import type { Caller } from "../../shared/client/perform.ts";
import { LOCK_KEYS, RECEIPT_KEYS } from "../../shared/protocol/own-keys.ts";
import { storedEntries } from "./stored-keys.ts";

/** Removes the client's locks, queues and receipts. They end with their sessions, but an import would keep them permanently. */
export async function withoutClientKeys(caller: Caller, entries: readonly Entry[]): Promise<Entry[]> {
  const rest = entries.filter((entry) => entry.session === null || !isMarked(entry));
  // A put on a held lock resets its flags. Its guard key still has the same session.
  const guards = rest
    .flatMap(({ key, session }) => (session === null ? [] : LOCK_KEYS + key))
    .filter((guard) => Buffer.byteLength(guard) <= MAX_KEY_BYTES);
  const holders = new Map<string, string | null>();
  for await (const { key, session } of storedEntries(caller, guards)) holders.set(key, session);
  return rest.filter(({ key, session }) => session === null || holders.get(LOCK_KEYS + key) !== session);
}

function isMarked({ key, exactFlags }: Entry): boolean {
  return exactFlags === CONSUL_LOCK_FLAGS || key.startsWith(LOCK_KEYS) || key.startsWith(RECEIPT_KEYS);
}
