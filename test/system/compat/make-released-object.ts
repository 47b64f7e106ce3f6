import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Sandbox } from "../../support/process/sandbox.ts";
import type { ObjectFormat } from "./support/content.ts";
import { OBJECT_FORMATS } from "./support/content.ts";
import { keep } from "./support/keep.ts";
import { ledgerNodes } from "./support/ledger-nodes.ts";
import type { ReleaseName } from "./support/release.ts";
import { unpackRelease } from "./support/release.ts";
import { folderOf } from "./support/released-data.ts";

/** The release that writes each format's fixture. */
const WRITERS: Record<ObjectFormat, ReleaseName> = {
  8: "0.4",
  "8-0.5": "0.5",
  "8-0.6": "0.6",
  "8-0.7": "0.7",
  "8-0.8": "0.8",
  "8-0.9": "0.9",
  "8-0.10": "0.10",
  "8-0.11": "0.11",
  "8-0.12": "0.12",
  "8-0.13": "0.13",
};

/**
 * Makes a fixture of format 8 again, with its release's code: `node test/system/compat/make-released-object.ts FORMAT`. It is the
 * directory and a backup of a converted ledger. Its stored state has a migration, and the changes after it have an alarm that is
 * due, a refusal, and several pieces.
 */
const format = OBJECT_FORMATS.find((one) => String(one) === process.argv[2]);
if (format === undefined) throw new Error(`name a format: ${OBJECT_FORMATS.join(", ")}`);
await using sandbox = new Sandbox();
const release = unpackRelease(WRITERS[format]);
const folder = folderOf(format);
const node = (await ledgerNodes(sandbox, "B")).node("B");
await node.deploy("released", release);
await node.send("enter", { name: "logged", amount: 2 ** 40 });
await node.deploy("converting", release);
await node.send("enter", { name: "stored", amount: 1 });
// Make the state large, because it is stored again only when later changes exceed its size.
await node.send("hugeMemo", 800_000);
await node.deploy("hanging", release);
await node.send("enter", { name: "changed ключ", amount: -1 });
await node.send("enter", { name: "logged", amount: 0 });
await node.send("hugeMemo", 600_000);
await node.send("remindAt", 1_700_000_000_000);
const { entries, memos } = await node.read();
const backup = await (await fetch(`${node.url}/v1/backup?stale`)).bytes();
await node.stop();
rmSync(folder, { recursive: true, force: true });
keep(join(folder, "B/raft.sqlite"), readFileSync(join(node.dataDirectory, "raft.sqlite")));
keep(join(folder, "backup"), backup);
const content = { entries, memos: memos.map(({ length }) => length) };
writeFileSync(join(folder, "content.jsonl"), `${JSON.stringify(content)}\n`);
