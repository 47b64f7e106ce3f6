import { hasCode, RaftLiteError } from "../../../shared/errors.ts";
import { MEMBER_IDS, SILENCE_MS } from "../../../shared/groups/defaults.ts";
import type { HeldState } from "../../../shared/groups/member-rpc.ts";
import { valueOrThrow } from "../../../shared/groups/member-rpc.ts";
import { guardImport } from "../../../shared/programs/objects/export-format.ts";
import { withTimeout } from "../../platform/with-timeout.ts";
import { RESTORE_ATTEMPTS, RESTORE_PAUSE_MS } from "../defaults.ts";
import type { EncodedImport } from "../export-import.ts";
import { askLeader } from "../export-import.ts";
import type { GroupTarget } from "../handle.ts";
import type { BackupBucket } from "./bucket.ts";

/**
 * Saves a group's state as an undo copy, replaces it, and returns the copy's key.
 *
 * No command is lost, because the leader rejects the import if its log has a change after the copy's index. Holding commands
 * only makes that unlikely, so it does no harm when the hold expires or the leader changes.
 */
export async function restoreObject(
  target: GroupTarget,
  bucket: BackupBucket,
  backup: EncodedImport,
): Promise<string | null> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await restoreOnce(target, bucket, backup);
    } catch (error) {
      if (!hasCode(error, "restore-conflict") || attempt === RESTORE_ATTEMPTS) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, RESTORE_PAUSE_MS));
  }
}

async function restoreOnce(
  target: GroupTarget,
  bucket: BackupBucket,
  { bytes, firstIndex }: EncodedImport,
): Promise<string | null> {
  const { undo, index } = await saveUndoCopy(target, bucket, firstIndex);
  const restoreState = guardImport(bytes, index);
  try {
    valueOrThrow(await askLeader(target, firstIndex, true, (call) => ({ restoreState, call })));
    return undo;
  } catch (cause) {
    if (!(cause instanceof RaftLiteError) || cause.status < 500 || cause.details.outcome === "none")
      throw cause;
    const { code, message, status, details } = cause;
    throw new RaftLiteError(code, `${message} (undo: ${undo})`, {
      status,
      details: { ...details, undo },
      cause,
    });
  }
}

async function saveUndoCopy(
  target: GroupTarget,
  bucket: BackupBucket,
  firstIndex: number,
): Promise<{ undo: string | null; index: number }> {
  const answer = await askLeader(target, firstIndex, false, () => ({ holdCommands: true }));
  const { bytes, index } = valueOrThrow(answer) as HeldState;
  try {
    return { undo: bytes && (await bucket.save(target.name, bytes, Date.now(), true)), index };
  } catch (error) {
    const released = MEMBER_IDS.map((id) =>
      target.stubs.stubOf(id).raftAsk({ holdCommands: false }, SILENCE_MS),
    );
    await withTimeout(SILENCE_MS, Promise.allSettled(released));
    throw error;
  }
}
