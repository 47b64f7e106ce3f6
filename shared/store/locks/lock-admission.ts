import { RaftLiteError } from "../../errors.ts";
import { isWaiterKey, LOCK_KEYS, OWN_KEYS, RECEIPT_KEYS } from "../../protocol/own-keys.ts";
import { refusal } from "../../protocol/refusal.ts";
import { REGISTRATION_NAME } from "../../protocol/registration.ts";
import { RESTORE_HOLD_MS } from "../../protocol/restore-hold.ts";
import type { CommandBytes } from "../../storage/entry.ts";
import { SESSION_SCHEMA, TEXT_SCHEMA } from "../../storage/entry.ts";
import { formatOf } from "../commands/formats.ts";
import { DELETE_PREFIX, HAS_CAS } from "../commands/operation-rules.ts";
import { OPERATIONS_SCHEMA } from "../commands/operations.ts";
import { deletedPrefixes } from "../commands/placed-operations.ts";
import { decodeSessionCommand } from "../commands/session-command.ts";
import type { TransactionResult, TransactionStep } from "../commands/transaction.ts";
import { decodeTransaction, outlineOf, TRANSACTION_SCHEMA } from "../commands/transaction.ts";
import { unlessMalformed } from "../commands/unless-malformed.ts";
import type { Admission, UnappliedCommand } from "./admission.ts";
import type { LockSessions } from "./lock-sessions.ts";

type Unapplied = () => Iterable<UnappliedCommand>;

/** The reasons for a refusal. They are sent between nodes. */
const LOCKS_HELD = "locks-held";
const RESTORED = "restored";
const NOT_READY = "not-ready";

const HOLD_TEXT = `the cluster was restored from a backup, and grants no lock for its first ${RESTORE_HOLD_MS / 1000} s`;

/**
 * Returns the store's `Admission`, which keeps out the commands that could give a lock a second holder. `currentSessions`
 * returns undefined while the store is closed. `fail` stops the node, and is called if a key cannot be read.
 */
export function lockAdmission(
  currentSessions: () => LockSessions | undefined,
  fail: (error: unknown) => void,
): Admission {
  return {
    get notice() {
      return currentSessions()?.isHeldAfterRestore ? `Locks are withheld: ${HOLD_TEXT}` : null;
    },
    mayNeedCheck(schema, bytes) {
      if (schema !== OPERATIONS_SCHEMA) return schema === TRANSACTION_SCHEMA || schema === TEXT_SCHEMA;
      // The second byte is the count, and the third is the first operation's kind.
      return bytes[1] !== 1 || bytes[2] === DELETE_PREFIX || (bytes[2]! & HAS_CAS) !== 0;
    },
    refusalOf(command, unapplied) {
      const sessions = currentSessions();
      if (sessions === undefined) return NOT_READY;
      if (sessions.isHeldAfterRestore && acquiresLock(sessions, command, unapplied)) return RESTORED;
      const prefixes = prefixesDeletedBy(command).filter(
        (prefix) => OWN_KEYS.startsWith(prefix) || prefix.startsWith(OWN_KEYS),
      );
      try {
        return prefixes.length === 0 ? null : refusalOfDeletion(sessions, prefixes, unapplied);
      } catch (error) {
        fail(error);
        throw error;
      }
    },
    resultOf(reason, command) {
      if (reason === RESTORED) return withheld(stepsOf(command));
      if (reason !== LOCKS_HELD) return undefined;
      const message =
        `the prefix covers the key of a held lock under ${OWN_KEYS}, so nothing was changed: ` +
        "release the lock first (raft-lite locks lists them), or delete a narrower prefix";
      return refusal(new RaftLiteError(LOCKS_HELD, message, { status: 409 }));
    },
  };
}

function prefixesDeletedBy({ schema, bytes }: CommandBytes): readonly string[] {
  return unlessMalformed(() => {
    if (schema === OPERATIONS_SCHEMA) return deletedPrefixes(bytes);
    return schema === TRANSACTION_SCHEMA ? outlineOf(bytes).deleted : [];
  });
}

/**
 * A deletion is appended only if no covered lock can be held at the end of the log. It is refused only if one is held as of
 * the commit index, because a release that is committed may have been acknowledged.
 */
function refusalOfDeletion(
  sessions: LockSessions,
  prefixes: readonly string[],
  unapplied: Unapplied,
): string | null {
  const isCovered = (key: string) =>
    key.startsWith(OWN_KEYS) && isLockKey(key) && prefixes.some((prefix) => key.startsWith(prefix));
  const commands = [...unapplied()];
  const touched = commands
    .filter(({ isCommitted }) => isCommitted)
    .flatMap(({ schema, bytes }) => unlessMalformed(() => formatOf(schema)?.touchedKeys(bytes) ?? []));
  const mayBeReleased = (held: string) =>
    touched.some(({ key, isPrefix }) => (isPrefix ? held.startsWith(key) : held === key));
  for (const key of sessions.listed.keys())
    if (isCovered(key) && sessions.holderOf(key) !== undefined)
      return mayBeReleased(key) ? NOT_READY : LOCKS_HELD;
  const mayAcquire = (command: CommandBytes) =>
    stepsOf(command).some((step) => step.verb === "lock" && isCovered(step.key));
  return commands.some(mayAcquire) ? NOT_READY : null;
}

/** Whether the command may acquire a lock. A step with an unknown session cannot, and fails with its usual error. */
function acquiresLock(sessions: LockSessions, command: CommandBytes, unapplied: Unapplied): boolean {
  const steps = stepsOf(command);
  return steps.filter(isLockStep).some(({ key, session }) => {
    const name = sessions.live.get(session)?.name ?? nameOfNewSession(session, unapplied);
    // Any session may have a registration's name. But `register` checks its key first, and `?acquire` has a single step.
    const isRegistration = name === REGISTRATION_NAME && steps.length > 1 && !key.startsWith(LOCK_KEYS);
    return name !== undefined && !isRegistration;
  });
}

function nameOfNewSession(id: string, unapplied: Unapplied): string | undefined {
  for (const { schema, bytes } of unapplied()) {
    const [command] = schema === SESSION_SCHEMA ? unlessMalformed(() => [decodeSessionCommand(bytes)]) : [];
    if (command?.type === "create" && command.session.id === id) return command.session.name;
  }
  return undefined;
}

/** Returns the result of a transaction whose locks are in a lock-delay. Clients already wait for one of those to end. */
function withheld(steps: readonly TransactionStep[]): TransactionResult {
  const errors = steps.flatMap((step, position) => {
    const message = `failed to lock key ${JSON.stringify(step.key)} due to lock delay: ${HOLD_TEXT}`;
    return isLockStep(step) ? [{ position, code: "refused", message } as const] : [];
  });
  return { rows: [], errors };
}

function stepsOf({ schema, bytes }: CommandBytes): readonly TransactionStep[] {
  return schema === TRANSACTION_SCHEMA ? unlessMalformed(() => decodeTransaction(bytes)) : [];
}

function isLockStep({ verb, key }: TransactionStep): boolean {
  return verb === "lock" && isLockKey(key);
}

/** Sessions also hold the keys of a lock's waiters and the receipts of `update`, which exclude no other client. */
function isLockKey(key: string): boolean {
  return !isWaiterKey(key) && !key.startsWith(RECEIPT_KEYS);
}
