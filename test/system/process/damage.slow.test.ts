import { closeSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** The values exceed SQLite's cache, so some must be read from the file again. */
const VALUES = 16;
const VALUE_BYTES = 1_000_000;

/** Flips one bit of a value where it lies in the file. */
function flipBitOf(node: ProcessNode, text: string): void {
  const path = join(node.dataDirectory, "raft.sqlite");
  const at = readFileSync(path).indexOf(text.slice(0, 100));
  expect(at).toBeGreaterThan(0);
  const file = openSync(path, "r+");
  writeSync(file, Buffer.from([text.charCodeAt(0) ^ 1]), 0, 1, at);
  closeSync(file);
}

test("a flipped bit on disk stops the node with a one-line error, and the corrupt value is never served", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("A");
  const [node] = cluster.nodes as [ProcessNode];
  node.start();
  const value = (at: number) => `${at}-`.padStart(8, "v").repeat(VALUE_BYTES / 8);
  await node.commandWithRetry("SET x=1");
  for (let at = 0; at < VALUES; at++) {
    const { text } = await call(`${node.url}/v1/kv/key${at}`, { method: "PUT", body: value(at) });
    expect(text.trim()).toBe("true");
  }
  await node.stop();
  node.start();
  await node.started();
  expect(await node.get("key1")).toBe(value(1));

  for (let at = 0; at < VALUES; at++) flipBitOf(node, value(at));
  for (let at = 0; at < VALUES && node.running; at++) {
    // A read may still succeed, because some values are cached in memory.
    const reply = await call(`${node.url}/v1/kv/key${at}?raw`).catch(() => null);
    if (reply?.status === 200) expect(reply.text === value(at)).toBe(true);
  }
  const line =
    /^raft-lite: Data directory \S+\/A: Stored data is damaged: table entries, idx=\d+: [^\n]* docs\/operating\/disks\.md [^\n]*\n$/;
  expect(await node.process.ended()).toEqual({ code: 1, signal: null });
  expect(node.process.stderr).toMatch(line);

  const again = node.start();
  expect(await again.ended()).toEqual({ code: 1, signal: null });
  expect(again.stderr).toMatch(line);
});
