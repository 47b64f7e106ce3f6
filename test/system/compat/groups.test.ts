import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { startNode } from "../../../exports/node-host.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { restoredKeys } from "./support/content.ts";
import { ledger } from "./support/ledger.ts";
import { firstReleaseMissing, PRESENT, unpackRelease } from "./support/release.ts";
import {
  ask,
  countStoredStates,
  deployGroups,
  readGroups,
  storedGroupsContent,
  storedGroupsFile,
  unpackGroups,
  writeGroups,
} from "./support/released-groups.ts";

const stored = storedGroupsContent();

async function deployOnStored(sandbox: Sandbox) {
  const objects = sandbox.folder("objects");
  unpackGroups(objects);
  return await deployGroups(sandbox, PRESENT, objects);
}

/** Restores a group's backup, and returns the options of its node. */
async function restore(sandbox: Sandbox, name: string) {
  const [file, dataDir] = [join(sandbox.directory, name), join(sandbox.directory, "N")];
  const [port] = (await sandbox.ports(1)) as [number];
  writeFileSync(file, storedGroupsFile(name));
  const words = ["restore", file, "--data-dir", dataDir, "--id", "N", "--port", String(port)];
  expect(await sandbox.raftLite("restore", words).ended()).toMatchObject({ code: 0 });
  return { id: "N", port, dataDir };
}

describe.concurrent("groups of b6b6f25", () => {
  test("open whole on objects", async ({ sandbox }) => {
    expect(await readGroups(await deployOnStored(sandbox), 1)).toEqual(stored);
  });

  test.skipIf(firstReleaseMissing !== null)(
    "take writes, are rolled back to that release, and are upgraded again",
    async ({ sandbox }) => {
      let edge = await deployOnStored(sandbox);
      let rounds = 1;
      for (const next of [unpackRelease(sandbox, "third"), PRESENT]) {
        await writeGroups(edge, rounds++);
        const content = await readGroups(edge, rounds);
        expect(content.kept!.ledger).toMatchObject({
          entries: { length: 2 * rounds },
          memos: { length: rounds },
        });
        expect(content.anew!.ledger).toMatchObject({ entries: { length: 2 }, memos: { length: 1 } });
        expect(content.gone).toEqual({
          keys: expect.objectContaining({ code: "key-not-found" }),
          ledger: { entries: [], memos: [] },
        });
        expect(content["new-0"]).toEqual(stored["new-0"]);
        await edge.stop();
        expect(countStoredStates(edge)).toBeGreaterThanOrEqual(3 * (2 + rounds));
        edge = await deployGroups(sandbox, next, edge.directory);
        expect(await readGroups(edge, rounds), next.name).toEqual(content);
      }
    },
  );

  test("a store's backup opens whole on Node", async ({ sandbox }) => {
    const options = await restore(sandbox, "store.backup");
    const node = await startNode(options);
    sandbox.atEnd(() => node.stop());
    const rows = (stored.kept!.keys as object[]).map((row) => JSON.stringify(row));
    expect(await ask(`http://127.0.0.1:${options.port}/v1/kv/?recurse`)).toEqual(
      restoredKeys(rows.join("\n"), expect.any(Number)),
    );
  });

  test("a state machine's backup opens whole on Node", async ({ sandbox }) => {
    const node = await startNode({
      ...(await restore(sandbox, "ledger.backup")),
      stateMachine: ledger.create(),
    });
    sandbox.atEnd(() => node.stop());
    expect(await node.read(ledger.reads.all())).toEqual(stored.kept!.ledger);
  });
});
