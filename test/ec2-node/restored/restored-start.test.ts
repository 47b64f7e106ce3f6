import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { reservePorts } from "../../../cli/lab/harness/ports.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { parsePeers } from "../../../ec2-node/options/peers.ts";
import type { Joiner } from "../../../ec2-node/restored/joiners.ts";
import { checkRestoredStart, RestoredStartError } from "../../../ec2-node/restored/restored-start.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { call } from "../../support/process/http.ts";
import { until } from "../../support/until.ts";

const root = mkdtempSync(join(tmpdir(), "raft-lite-restored-"));
const at = (name: string) => join(root, name);
/** The URLs of the nodes that have joined the restored node. */
const urls = { second: "", third: "" };
/** Addresses that are only compared. Nothing connects to them. */
const NOWHERE = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:4"] as const;

/** A is the only voter, so a short election timeout only shortens its start. */
const timings = { heartbeatMs: 20, electionTimeoutMinMs: 100, electionTimeoutMaxMs: 150 };
const startA = (directory: string) => startNode({ id: "A", port: 0, dataDir: at(directory), timings });

async function restore(from: string, to: string): Promise<void> {
  await backUpDirectory(at("file"), at(from), { replace: true });
  await restoreDirectory(at("file"), { directory: at(to), id: "A", address: "http://127.0.0.1:8000" });
}

/** Copies directory `from`, and has a node join that copy. */
async function grow(from: string, to: string, id: keyof typeof urls): Promise<void> {
  cpSync(at(from), at(to), { recursive: true });
  await using node = await startA(to);
  await using other = await startNode({ id, port: 0, dataDir: at(id), join: [node.url], learner: true });
  urls[id] = other.url;
  await until(`${id} has joined`, async () => (await call(`${other.url}/v1/kv/x`)).status === 200);
}

beforeAll(async () => {
  const node = await startA("ordinary");
  await node.execute("SET x=1");
  await node.stop();
  await restore("ordinary", "alone");
  await grow("alone", "two", "second");
  await grow("two", "three", "third");
  cpSync(at("three"), at("shrunk"), { recursive: true });
  await using shrunk = await startA("shrunk");
  expect((await call(`${shrunk.url}/v1/members/third`, { method: "DELETE" })).status).toBe(200);
  await restore("three", "again");
});
afterAll(() => rmSync(root, { recursive: true }));

/** Returns the peers that still have to join the restored node, or null if the node may start. */
async function joiners(
  directory: string,
  list: readonly string[],
  settings: Partial<Parameters<typeof checkRestoredStart>[1]> = {},
): Promise<readonly Joiner[] | null> {
  const place = { host: "0.0.0.0", port: 8000, clientPort: null, advertise: null };
  const node = { id: "A", ...place, dataDirectory: "data/A", peers: parsePeers(list), joins: null };
  const storage = openNodeStorage(at(directory));
  try {
    await checkRestoredStart(storage.sql, { ...node, ...settings });
    return null;
  } catch (error) {
    if (error instanceof RestoredStartError) return error.joiners;
    throw error;
  } finally {
    await storage.close();
  }
}

const ports = async (...given: Parameters<typeof joiners>) =>
  (await joiners(...given))?.map(({ port }) => port) ?? null;

test("a restored node starts with --join only if a deployment tool has made it the first one", async () => {
  const list = ["B=10.0.0.2:8000", "C=10.0.0.3:8000"];
  expect(await joiners("alone", list, { joins: {} })).toEqual([]);
  expect(await joiners("alone", list, { joins: {}, startsRestored: true })).toBeNull();
});

test("`startNode` on a restored backup fails if it lists peers that are not members yet, and the data stays usable", {
  tags: "long",
}, async () => {
  cpSync(at("alone"), at("A"), { recursive: true });
  const { ports, release } = await reservePorts(1);
  onTestFinished(release);
  const peer = `127.0.0.1:${ports[0]}`;
  for (let round = 0; round < 2; round++) {
    const events: unknown[] = [];
    const options = { id: "A", port: 0, dataDir: at("A"), onEvent: (one: unknown) => events.push(one) };
    await expect(startNode({ ...options, peers: [`B=${peer}`] })).rejects.toMatchObject({
      code: "restored-directory",
      message: expect.stringContaining(
        `{"id":"B","port":${ports[0]},"dataDir":${JSON.stringify(at("B-new"))},"join":[`,
      ),
    });
    await expect(startNode({ ...options, join: [peer] })).rejects.toThrow("an empty dataDir");
    expect(events).toEqual([]);
    await using node = await startNode(options);
    expect((await call(`${node.url}/v1/kv/x?raw`)).text).toBe("1");
  }
});

test("a restored node does not count its own address as a peer that must join", async () => {
  expect(await ports("alone", ["localhost:8000"])).toBeNull();
  expect(await ports("alone", ["localhost:8000", NOWHERE[0]])).toEqual([1]);
  expect(await ports("alone", ["[::1]:8000"], { host: "127.0.0.1" })).toEqual([8000]);
});

test("once its peers have joined, a restored node starts with any form of the peer list, or with --join", {
  tags: "long",
}, async () => {
  const { second, third } = urls;
  for (const directory of ["three", "shrunk"]) {
    expect(await ports(directory, [second, third])).toBeNull();
    expect(await ports(directory, [`second=${NOWHERE[0]}`, `third=${NOWHERE[1]}`])).toBeNull();
    expect(await ports(directory, NOWHERE.slice(0, 2))).toBeNull();
    // One extra address is accepted, because it may be a proxy in front of the node itself.
    expect(await ports(directory, NOWHERE.slice(0, 3))).toBeNull();
    expect(await ports(directory, [second], { joins: {} })).toBeNull();
  }
});

test("a node restored from a backup reports only those listed peers that still have to join", {
  tags: "long",
}, async () => {
  const { second, third } = urls;
  expect(await ports("two", [NOWHERE[0], second])).toEqual([1]);
  expect(await ports("two", [NOWHERE[0], second.replace("127.0.0.1", "localhost")])).toEqual([1]);
  expect(await ports("three", [second, third, `D=${NOWHERE[2]}`])).toEqual([3]);
  expect(await ports("three", [second, third, ...NOWHERE.slice(2)])).toEqual([3, 4]);
});

test("only a node restored from a backup checks at startup that its listed peers are already members", async () => {
  expect(await ports("ordinary", NOWHERE)).toBeNull();
  expect(await ports("second", NOWHERE, { id: "second" })).toBeNull();
  expect(await ports("empty", NOWHERE)).toBeNull();
});

test("the join commands that a restored node prints reuse each peer's id from the backup, or pick an unused id", async () => {
  const ids = async (directory: string, list: string[]) =>
    (await joiners(directory, list))?.map(({ id }) => id);
  expect(await ids("again", [urls.third, urls.second])).toEqual(["third", "second"]);
  expect(await ids("alone", [NOWHERE[0], `B=${NOWHERE[1]}`])).toEqual(["C", "B"]);
});

test("the join instructions for another machine keep the client port and use that machine's address", async () => {
  const settings = { host: "198.51.100.1", clientPort: 8500, tls: {} };
  expect(await joiners("alone", ["B=198.51.100.2:8001"], settings)).toEqual([
    {
      id: "B",
      machine: "198.51.100.2",
      host: "198.51.100.2",
      port: 8001,
      clientPort: 8500,
      advertise: null,
      dataDirectory: join("data", "B-new"),
      join: "https://198.51.100.1:8000",
    },
  ]);
  expect(
    await joiners("alone", ["127.0.0.1:8001"], { clientPort: 8500, advertise: "http://a:1" }),
  ).toMatchObject([
    { host: "0.0.0.0", clientPort: 8501, advertise: "http://127.0.0.1:8001", join: "http://a:1" },
  ]);
});
