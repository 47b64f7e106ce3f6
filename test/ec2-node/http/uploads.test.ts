import { afterEach, expect, vi } from "vitest";
import { Uploads } from "../../../ec2-node/http/uploads.ts";
import { CLIENT_BODY_LIMIT_BYTES as MIB, RAFT_BODY_LIMIT_BYTES } from "../../../shared/http/limits.ts";
import { startNodeIn } from "../../cli/in-process.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { RawClient } from "./raw-client.ts";

const BYTES = Buffer.alloc(RAFT_BODY_LIMIT_BYTES, "x");

afterEach(() => vi.restoreAllMocks());

/** Uploads at a node that has room for `maxBytes`. */
function uploadsWithin(maxBytes: number) {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  const uploads = new Uploads((bytes) => bytes <= maxBytes);
  const dropped: string[] = [];
  const send = (name: string, length: number | null, sent: number, limit = MIB) => {
    const upload = uploads.begin(length, limit, () => dropped.push(name));
    upload?.add(BYTES.subarray(0, sent));
    return upload;
  };
  return { uploads, dropped, send, at: (ms: number) => now.mockReturnValue(ms) };
}

test.for([10, null])("an upload returns its chunks, and frees its memory (length: %s)", (length) => {
  const uploads = new Uploads();
  const upload = uploads.begin(length, MIB, () => expect.unreachable())!;
  for (const chunk of ["a", "", "bc", "defghi", "j"]) upload.add(Buffer.from(chunk));
  expect(uploads.small.bytes).toBeGreaterThanOrEqual(10);
  expect(String(upload.end())).toBe("abcdefghij");
  expect(uploads.small.bytes).toBe(0);
});

test("at the limit a new large upload is refused, until another has stalled", () => {
  const { dropped, send, at } = uploadsWithin(2 * MIB);
  const slow = send("slow", MIB, MIB - 9)!;
  send("stalled", MIB, MIB - 1);
  at(2900);
  slow.add(BYTES.subarray(0, 1));
  expect(send("early", MIB, 1)).toBeNull();
  at(3000);
  expect(send("late", MIB, MIB - 1)).not.toBeNull();
  expect(dropped).toEqual(["stalled"]);
});

test("an older upload takes the room of the newest, and not the other way round", () => {
  const { dropped, send } = uploadsWithin(3 * MIB);
  const oldest = send("oldest", MIB, 1)!;
  const [second, third, newest] = ["second", "third", "newest"].map((name) => send(name, MIB, 1)!);
  const last = send("last", MIB, 1)!;
  for (const upload of [second, third, newest, last, oldest]) upload!.add(BYTES.subarray(0, MIB - 2));
  expect(dropped).toEqual(["last", "newest"]);
  expect(oldest.end()).toHaveLength(MIB - 1);
});

test("a body without a length counts as large once it has grown", () => {
  const { dropped, send } = uploadsWithin(MIB);
  send("first", MIB, MIB - 1);
  const chunked = send("chunked", null, 50_000)!;
  expect(dropped).toEqual([]);
  chunked.add(BYTES.subarray(0, 60_000));
  expect(dropped).toEqual(["chunked"]);
});

test("small uploads count toward the limit of large ones", () => {
  const { send } = uploadsWithin(2 * MIB);
  send("first", MIB, MIB - 1);
  send("small", 99_000, 98_000);
  expect(send("second", MIB, 1)).toBeNull();
});

test.for([
  ["small writes", "small", 99_000, MIB, 16 * MIB],
  ["peers", "peers", RAFT_BODY_LIMIT_BYTES, RAFT_BODY_LIMIT_BYTES, 64 * MIB],
] as const)("%s are never refused, and displace their most silent upload", ([, pool, length, limit, max]) => {
  const { uploads, dropped, send } = uploadsWithin(0);
  const count = Math.floor(max / length);
  const [first] = Array.from({ length: count }, (_, at) => send(`${at}`, length, length - 2, limit));
  first!.add(BYTES.subarray(0, 1));
  expect(send("new", length, length - 1, limit)).not.toBeNull();
  expect(dropped).toEqual(["1"]);
  expect(uploads[pool].bytes).toBeLessThanOrEqual(max);
});

test("small uploads may use all the room that large ones leave", () => {
  const { dropped, send } = uploadsWithin(64 * MIB);
  for (let at = 0; at < 24; at++) send("large", MIB, MIB - 1);
  for (let at = 0; at < 640; at++) send(`${at}`, MIB / 16, MIB / 32);
  expect(dropped).toEqual([]);
  send("one more", MIB / 16, MIB / 32);
  expect(dropped).toEqual(["0"]);
  expect(send("large", MIB, MIB - 1)).not.toBeNull();
});

test.for([
  ["of 90 kB", 90_000, 99_000, MIB],
  ["in chunks", null, 99_000, MIB],
  ["of a peer", MIB, MIB, RAFT_BODY_LIMIT_BYTES],
] as const)("a slow upload %s outlasts a flood of uploads that stop", ([, length, stalledLength, limit]) => {
  const { dropped, send, at } = uploadsWithin(0);
  const slow = send("slow", length, 1000, limit)!;
  at(500);
  slow.add(BYTES.subarray(0, 1000));
  at(900);
  for (let count = 0; count < 400; count++) send("stalled", stalledLength, stalledLength - 1, limit);
  expect(new Set(dropped)).toEqual(new Set(["stalled"]));
});

const head = (key: string, length: number | null) =>
  `PUT /v1/kv/${key} HTTP/1.1\r\nhost: 127.0.0.1\r\n${length ? `content-length: ${length}` : "transfer-encoding: chunked"}\r\n\r\n`;

test.for([
  ["with a length", head("stalled", MIB)],
  ["in chunks", `${head("stalled", null)}${MIB.toString(16)}\r\n`],
])(
  "a node refuses unfinished uploads %s beyond its limit, and serves small writes and a slow upload",
  { tags: "long" },
  async ([, stalledHead], { sandbox }) => {
    const { port } = await startNodeIn(sandbox, "A");
    const send = (...parts: (string | Uint8Array)[]) => {
      const client = new RawClient(port);
      sandbox.atEnd(() => client.socket.destroy());
      client.send(...parts);
      return client;
    };
    const slow = send(head("slow", MIB).replace("host", "expect: 100-continue\r\nhost"));
    await slow.receive(/100 Continue/);
    let sent = 0;
    const trickle = setInterval(() => slow.send(BYTES.subarray(sent, ++sent)), 50);
    sandbox.atEnd(() => clearInterval(trickle));
    const stalled = Array.from({ length: 80 }, () => send(stalledHead!, BYTES.subarray(0, MIB - 1)));
    const refused = () =>
      stalled.filter(({ received }) => /^HTTP\/1\.1 429 .*"none".*uploads/s.test(received));
    await expect.poll(() => refused().length, { timeout: 20_000 }).toBeGreaterThanOrEqual(80 - 64);
    expect(await send(head("small", 1), "v").receive(/true/)).toMatch(/^HTTP\/1\.1 200 /);
    clearInterval(trickle);
    slow.send(BYTES.subarray(sent, MIB));
    await slow.receive(/HTTP\/1\.1 200 /);
  },
);
