import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { isReadOnce } from "../../backup/pipes.ts";
import { restoreDirectory } from "../../backup/restore-directory.ts";
import { inScratchDirectory } from "../../backup/unfinished.ts";
import { quoted } from "../../support/terminal/shell-text.ts";
import type { VerifiedBackup } from "../apply/work.ts";

/** Reads the file of `up --restore`. It is restored on this machine first, so that an instance never meets a bad one. */
export async function verifyBackup(file: string): Promise<VerifiedBackup> {
  if (file === "") throw usageError("--restore is empty");
  if (isReadOnce(file))
    throw usageError("--restore cannot read from a pipe; save the backup to a file first");
  if (file.startsWith("s3://"))
    throw usageError(`--restore takes a local file; download it first: aws s3 cp ${quoted(file)} .`);
  const { keys } = await inScratchDirectory((directory) =>
    restoreDirectory(file, { directory, id: "A", address: "http://127.0.0.1:1" }),
  );
  if (keys === null)
    throw new RaftLiteError(
      "no-data",
      `${file} is a backup of an object or state machine, but the nodes on EC2 run the key-value store`,
    );
  const bytes = await readFile(file).catch((error: unknown) => {
    if (fieldsOf(error).code !== "ERR_FS_FILE_TOO_LARGE") throw error;
    throw new RaftLiteError(
      "backup-too-large",
      `${file} exceeds 2 GiB, the limit of --restore: compress it with gzip`,
    );
  });
  return { file, bytes, sha256: createHash("sha256").update(bytes).digest("hex"), keys };
}
