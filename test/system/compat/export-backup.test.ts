import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { BACKUP_FORMATS, fixtureTags, OBJECT_FORMATS } from "./support/content.ts";
import { storedBackup, storedContent } from "./support/released-data.ts";
import {
  groupsTags,
  STORED_GROUPS,
  storedGroupsContent,
  storedGroupsFile,
} from "./support/released-groups.ts";

/** `kv export --from` on the backups that earlier releases wrote. */

interface Row {
  readonly Key: string;
  readonly Value: string | null;
  readonly Flags: number;
  readonly ExpiresAt?: number;
}

async function exportOf(sandbox: Sandbox, backup: Uint8Array) {
  writeFileSync(join(sandbox.directory, "released.backup"), backup);
  const running = sandbox.raftLite("export", ["kv", "export", "--from", "released.backup"]);
  const { code } = await running.ended();
  return { code, stdout: running.stdout, stderr: running.stderr };
}

async function expectKeys(sandbox: Sandbox, backup: Uint8Array, rows: readonly Row[]): Promise<void> {
  const { code, stdout, stderr } = await exportOf(sandbox, backup);
  expect([code, stderr]).toEqual([0, ""]);
  expect(JSON.parse(stdout)).toEqual(
    rows.map((row) => ({ key: row.Key, flags: row.Flags, value: row.Value ?? "", expiresAt: row.ExpiresAt })),
  );
}

const NO_KEYS = { code: 1, stdout: "", stderr: expect.stringMatching(/^raft-lite: .*contains no keys\n$/) };

for (const format of BACKUP_FORMATS) {
  test(`a backup in format ${format} is exported`, { tags: fixtureTags(format) }, async ({ sandbox }) => {
    const lines = storedContent(format).split("\n");
    const rows = lines.filter((line) => line.startsWith('{"Key"')).map((line): Row => JSON.parse(line));
    await expectKeys(sandbox, storedBackup(format), rows);
  });
}

for (const format of OBJECT_FORMATS) {
  test(`an object's backup in format ${format} is refused`, { tags: fixtureTags(format) }, async ({
    sandbox,
  }) => {
    expect(await exportOf(sandbox, storedBackup(format))).toEqual(NO_KEYS);
  });
}

for (const stored of STORED_GROUPS) {
  const { folder } = stored;
  test(`the store in ${folder} is exported, and the ledger is refused`, { tags: groupsTags(stored) }, async ({
    sandbox,
  }) => {
    const rows = storedGroupsContent(folder).kept!.keys as Row[];
    await expectKeys(sandbox, storedGroupsFile(folder, "store.backup"), rows);
    expect(await exportOf(sandbox, storedGroupsFile(folder, "ledger.backup"))).toEqual(NO_KEYS);
  });
}
