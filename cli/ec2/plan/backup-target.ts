import { usageError } from "../../../shared/config/usage-error.ts";
import type { ClusterRecord } from "./model.ts";
import { NO_BACKUPS } from "./names.ts";

/** Where a cluster's backups go. Both fields are absent if it takes none. */
export type BackupTarget = Pick<ClusterRecord, "backupTo" | "backupAccount">;

/** The flags `--backup-to` and `--backup-account`. */
export interface RequestedBackups {
  readonly backupTo?: string | undefined;
  readonly backupAccount?: string | undefined;
}

/** Applies the flags to the current target. A bucket keeps its account, and a new one must belong to `ownAccount`. */
export function chooseBackupTarget(
  current: BackupTarget,
  requested: RequestedBackups,
  ownAccount: string,
): BackupTarget {
  const backupTo = requested.backupTo ?? current.backupTo ?? NO_BACKUPS;
  if (backupTo === NO_BACKUPS) {
    if (requested.backupAccount === undefined) return {};
    throw usageError("--backup-account needs a bucket: pass --backup-to s3://BUCKET/PREFIX");
  }
  const isSameBucket = bucketOf(backupTo) === bucketOf(current.backupTo);
  const backupAccount = requested.backupAccount ?? (isSameBucket ? current.backupAccount : ownAccount);
  return { backupTo, ...(backupAccount !== undefined && { backupAccount }) };
}

function bucketOf(url: string | undefined): string | undefined {
  return url?.split("/")[2];
}

/** Returns the flags with which `up` chooses `target`. */
export function backupFlags(
  { backupTo = NO_BACKUPS, backupAccount }: BackupTarget,
  ownAccount: string,
): string {
  const isForeign = backupAccount !== undefined && backupAccount !== ownAccount;
  return `--backup-to ${backupTo}${isForeign ? ` --backup-account ${backupAccount}` : ""}`;
}

/**
 * Returns the owner that the instances must check before an upload. The cluster's own role needs no such check, because its
 * policy allows no other account's bucket.
 */
export function ownerToCheck({ instanceProfile, backupAccount }: ClusterRecord): string | undefined {
  return instanceProfile === undefined ? undefined : backupAccount;
}
