import { fetchBackup } from "./fetch-backup.ts";
import { openStoppedNode } from "./stopped-node.ts";
import type { BackupSummary, WriteOptions } from "./write-backup.ts";
import { writeBackup } from "./write-backup.ts";

/** Backs up a cluster by one of its nodes. Throws errors of one line. */
export function backUpNode(
  file: string,
  url: string,
  token: string | null,
  options: WriteOptions,
): Promise<BackupSummary> {
  return writeBackup(file, () => fetchBackup(url, token), options);
}

/** Backs up the data directory of a stopped node. Throws errors of one line. */
export async function backUpDirectory(
  file: string,
  directory: string,
  options: WriteOptions,
): Promise<BackupSummary> {
  const node = await openStoppedNode(directory);
  try {
    const { bytes } = await writeBackup(file, () => node.read(), options);
    const { keys, index, term } = node;
    return { keys, bytes, index, term };
  } finally {
    await node.close();
  }
}
