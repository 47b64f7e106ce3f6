import { PassThrough } from "node:stream";
import { expect, test, vi } from "vitest";
import { AuditLog } from "../../../cli/node/audit-log.ts";
import type { NodeSettings } from "../../../ec2-node/node-settings.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import { POLLING } from "../../support/until.ts";

const REQUEST = { token: "", from: "::1", lastEntry: { index: 7, term: 2 } };
const command = (text: string) => ({ schema: TEXT_SCHEMA, bytes: new TextEncoder().encode(text) });

async function openLog() {
  const stdout = new PassThrough();
  const log = await AuditLog.open("-", { id: "A" } as NodeSettings, stdout);
  return { log, line: new Promise<string>((resolve) => stdout.setEncoding("utf8").once("data", resolve)) };
}

test.each([
  ["was in the log already, even if not yet applied", 7, 2, "none"],
  ["is new", 8, 2, "applied"],
  ["has replaced an uncommitted one", 6, 3, "applied"],
])("a write whose entry %s: index %i, term %i, outcome %s", async (_, index, term, outcome) => {
  const { log, line } = await openLog();
  log.record(REQUEST, command("SET x=1"), Promise.resolve({ index, term, result: null }));
  expect(JSON.parse(await line)).toMatchObject({ index, outcome });
});

test("a command that cannot be decoded counts as a dropped line", async () => {
  const warnings = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  const { log } = await openLog();
  log.record(REQUEST, command("swordfish"), Promise.resolve({ index: 8, term: 2, result: null }));
  await expect
    .poll(() => warnings.mock.calls.join(), POLLING)
    .toMatch(/dropping audit log lines: a command cannot be decoded/);
});
