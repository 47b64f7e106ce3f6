import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "../aws/account.ts";
import { BACKUP_KEY_PREFIX } from "../plan/names.ts";
import type { StepOf } from "../plan/steps.ts";
import type { ApplyContext } from "./work.ts";

export function backupMissing({ cluster, commandLine }: Account): RaftLiteError {
  return new RaftLiteError(
    "backup-missing",
    `the cluster ${cluster} is being restored, but its backup has not been uploaded: ` +
      `run \`${commandLine("up --restore FILE")}\` with the same file`,
  );
}

export async function uploadBackup(
  { account, backup }: ApplyContext,
  { sha256 }: StepOf<"upload-backup">,
): Promise<void> {
  if (backup?.sha256 !== sha256) throw backupMissing(account);
  const object = {
    ...account.bucket,
    Key: BACKUP_KEY_PREFIX + sha256,
    Body: backup.bytes,
    ContentLength: backup.bytes.length,
    ChecksumSHA256: Buffer.from(sha256, "hex").toString("base64"),
  };
  await account.call(() => account.s3.putObject(object), { notYet: /^NoSuchBucket$/ });
}

export async function deleteBackup(
  { account }: ApplyContext,
  { sha256 }: StepOf<"delete-backup">,
): Promise<void> {
  const Key = BACKUP_KEY_PREFIX + sha256;
  const request = { ...account.bucket, Delete: { Objects: [{ Key }], Quiet: true } };
  const { Errors: [refused] = [] } = await account.s3.deleteObjects(request);
  if (refused === undefined) return;
  throw new RaftLiteError(
    "backup-not-deleted",
    `cannot delete ${Key} from bucket ${account.names.bucket} (${refused.Code}): delete it and run the command again`,
  );
}
