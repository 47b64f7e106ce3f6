import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { writeCompactBackup } from "../../../cli/backup/compact-backup.ts";
import { fetchBackup } from "../../../cli/backup/fetch-backup.ts";
import type { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import type { startNode } from "../../../ec2-node/start-node.ts";
import { createClient } from "../../../shared/client/client.ts";
import type { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { importFrom, PRESENT, releasesMissing, unpackRelease } from "./support/release.ts";

/** `raft-lite backup` passes a current node's backup on as it is, and removes the old values from that of 0.13. */

interface Code {
  readonly startNode: typeof startNode;
  readonly restoreDirectory: typeof restoreDirectory;
  readonly defineObject: typeof defineObject;
}

const codeOf = (name: string) =>
  importFrom<Code>(
    name === "0.13" ? unpackRelease(name) : PRESENT,
    ...["ec2-node/start-node", "cli/backup/restore-directory", "shared/programs/objects/define-object"],
  );

const cardsOf = (code: Code) =>
  code.defineObject({
    initial: () => ({ cards: [] as string[] }),
    commands: {
      add: (state, card: string) => state.cards.push(card),
      take: (state) => state.cards.shift(),
      signIn: (_, pin: string) => BigInt(pin) === 4711n,
    },
  });

/** Backs up a node, and restores it with `code`. Returns the options of the new node. */
async function moved(url: string, parent: string, code: Code) {
  const [file, dataDir] = [join(parent, "backup"), join(parent, "N")];
  await writeCompactBackup(file, () => fetchBackup(url, null), { replace: false });
  expect(readFileSync(file, "latin1").match(/OLD-\w+/g)).toBeNull();
  await code.restoreDirectory(file, { directory: dataDir, id: "N", address: "http://127.0.0.1:8000" });
  return { id: "N", port: 0, dataDir };
}

describe.skipIf(releasesMissing !== null).each([
  ["0.13", "present"],
  ["present", "0.13"],
])("a backup of the %s release holds nothing old, and the %s release restores it", (from, to) => {
  test("with the same keys and indexes", async ({ sandbox: { directory } }) => {
    const [source, target] = [await codeOf(from), await codeOf(to)];
    await using node = await source.startNode({ id: "A", port: 0, dataDir: join(directory, "A") });
    const client = createClient({ nodes: [node.url] });
    await client.batch(["a", "b", "c"].map((put) => ({ put, value: put === "c" ? "kept" : "OLD-batch" })));
    await client.put("a", "new");
    await client.delete("b");
    await client.put("expiring", "kept", { expireInMs: 3_600_000 });
    const rowsAt = async (url: string) => (await fetch(`${url}/v1/kv/?recurse`)).json();
    await using restored = await target.startNode(await moved(node.url, directory, target));
    expect(await rowsAt(restored.url)).toEqual(await rowsAt(node.url));
  });

  test("with the same object", async ({ sandbox: { directory } }) => {
    const [source, target] = [await codeOf(from), await codeOf(to)];
    const { create, commands } = cardsOf(source);
    const dataDir = join(directory, "A");
    await using node = await source.startNode({
      id: "A",
      port: 0,
      dataDir,
      stateMachine: create(),
      log() {},
    });
    for (const card of ["OLD-card", "kept"]) await node.execute(commands.add(card));
    await node.execute(commands.take());
    await expect(node.execute(commands.signIn("OLD-password"))).rejects.toThrow();
    const options = await moved(node.url, directory, target);
    await using restored = await target.startNode({ ...options, stateMachine: cardsOf(target).create() });
    await restored.execute(commands.add("later"));
    expect(await restored.read(({ state }) => [...state.cards])).toEqual(["kept", "later"]);
  });
});
