import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import { expiring } from "../../shared/store/expiry/support.ts";

let root: string;
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), "raft-lite-expiries-"));
});
afterAll(() => rmSync(root, { recursive: true }));

const rowsAt = async ({ url }: { url: string }) => (await fetch(`${url}/v1/kv/?recurse`)).json();

test("the backup of a stopped node keeps the moments, and the restored node deletes a key that is due", {
  tags: "long",
}, async () => {
  const node = await startNode({ id: "A", port: 0, dataDir: join(root, "A") });
  const operations = [expiring("late", { inMs: 3_600_000 }), expiring("soon", { inMs: 1000 })];
  await node.execute({ schema: OPERATIONS_SCHEMA, bytes: encodeOperations({ atomic: false, operations }) });
  const [late] = (await rowsAt(node)) as [object];
  expect(late).toMatchObject({ Key: "late", ExpiresAt: expect.any(Number) });
  await node.stop();
  await backUpDirectory(join(root, "backup"), join(root, "A"), { replace: false });
  const directory = join(root, "N");
  await restoreDirectory(join(root, "backup"), { directory, id: "N", address: "http://127.0.0.1:8000" });
  await using restored = await startNode({ id: "N", port: 0, dataDir: directory });
  await expect.poll(() => rowsAt(restored), { timeout: 20_000 }).toEqual([late]);
});
