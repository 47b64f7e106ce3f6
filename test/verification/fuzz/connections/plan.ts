import { CHANNEL_PATH, CHANNEL_PROTOCOL } from "../../../../ec2-node/channel.ts";
import { encodeFrame, PEER_PROTOCOL } from "../../../../ec2-node/peers/peer-frames.ts";
import type { Random } from "../../../../sim/random.ts";
import { chunks, mutate, noise } from "../parsers/mutate.ts";

/** The keys `known/0` and so on hold `knownValue`, so that a response to a read shows which request it belongs to. */
export const KNOWN_KEYS = 8;
export const knownValue = (number: number): string => `value ${number}`;

export interface Sent {
  readonly text: string;
  /** The key that the request creates. No other request writes it. */
  readonly writes?: string;
  /** The body of a 200 to this request. */
  readonly body?: string;
  readonly isHead?: boolean;
  /** The protocol that it asks to upgrade to. */
  readonly upgrade?: string;
}

/** What a client sends on one connection. */
export interface Plan {
  /** Valid requests. */
  readonly requests: readonly Sent[];
  /** Whether nothing follows the requests. */
  readonly isIntact: boolean;
  /** The requests, and then whatever follows them, as separate writes. */
  readonly packets: readonly Buffer[];
  /** Sent if the node accepts an upgrade. */
  readonly frames: readonly Buffer[];
  /** What the client does after its last packet. */
  readonly ending: "wait" | "end" | "reset";
}

const UPGRADES = [
  [CHANNEL_PATH, CHANNEL_PROTOCOL],
  ["/raft", PEER_PROTOCOL],
  ["/health", "h2c"],
  ["/health", "websocket"],
] as const;

const ODD_HEADERS = [
  "expect: 100-continue",
  "expect: other",
  "connection: close",
  "te: trailers",
  "x-forwarded-for: 127.0.0.2",
  "accept-language: *",
  `a: ${"b".repeat(5000)}`,
];

const ODD_REQUESTS = [
  "CONNECT n:80 HTTP/1.1\r\nhost: n\r\n\r\n",
  "CONNECT n:80 HTTP/1.1\r\nhost: n\r\ncontent-length: 1\r\n\r\n",
  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
  "OPTIONS * HTTP/1.1\r\nhost: n\r\n\r\n",
  "GET http://[/raft HTTP/1.1\r\nhost: n\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n",
  "GET /v1/kv/known/0?stream HTTP/1.1\r\nhost: n\r\n\r\n",
  "GET /v1/backup HTTP/1.0\r\n\r\n",
  "GET /v1/backup HTTP/1.1\r\nhost: n\r\ncontent-length: 999999\r\n\r\n",
  "PUT /v1/kv/odd HTTP/1.1\r\nhost: n\r\ntransfer-encoding: chunked\r\n\r\nzz\r\n",
];

const CALL_HEADS = [
  "GET /v1/kv/known/0?raw",
  "GET /v1/kv/known/0?stream",
  "GET /v1/kv/known/?recurse",
  "PUT /v1/kv/odd",
  "POST /v1/kv\ncontent-length: 70000",
  "HEAD /status\n: \nx",
  "GET //[",
  "",
];

/** `name` is unique to the connection. `token` is valid on all routes, and `index` is above that of every known key. */
export function planOf(random: Random, name: string, token: string, index: number): Plan {
  let count = 0;
  const head = (line: string, ...headers: string[]): string => {
    if (random.chance(0.9)) headers.push(`authorization: Bearer ${token}`);
    if (random.chance(0.15)) headers.push(random.pick(ODD_HEADERS));
    // node:http refuses more than a thousand headers.
    if (random.chance(0.02)) headers.unshift(...Array.from({ length: random.int(994, 1001) }, () => "a: b"));
    return `${[`${line} HTTP/1.1`, "host: 127.0.0.1", ...headers].join("\r\n")}\r\n\r\n`;
  };
  const withBody = (line: string, body: string, ...headers: string[]): string =>
    random.chance(0.7)
      ? head(line, ...headers, `content-length: ${body.length}`) + body
      : `${head(line, ...headers, "transfer-encoding: chunked")}${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
  const put = (...headers: string[]): Sent => {
    const writes = `written/${name}/${count++}`;
    const value = "v".repeat(random.pick([1, 1, 1, 70_000]));
    return { text: withBody(`PUT /v1/kv/${writes}`, value, ...headers), writes, body: "true" };
  };
  const read = (query: string): Sent => {
    const number = random.int(0, KNOWN_KEYS - 1);
    return { text: head(`GET /v1/kv/known/${number}?raw${query}`), body: knownValue(number) };
  };
  const blockingRead = (): Sent => read(`&index=${index}&wait=30ms`);
  const upgrade = (): Sent => {
    const [path, protocol] = random.pick(UPGRADES);
    const headers = ["connection: upgrade", `upgrade: ${protocol}`];
    if (random.chance(0.2)) return { ...put(...headers), upgrade: protocol };
    const text = random.chance(0.4)
      ? withBody(`GET ${path}`, "x", ...headers)
      : head(`GET ${path}`, ...headers);
    return { text, upgrade: protocol };
  };
  const request = (): Sent =>
    random.pick([
      () => put(),
      () => put(),
      () => read(""),
      blockingRead,
      () => ({ text: head("HEAD /status"), isHead: true }),
      upgrade,
      upgrade,
    ])();
  // More reads than a connection may have in progress, so that what follows them has to wait.
  const backlog = Array.from({ length: random.chance(0.1) ? 70 : 0 }, blockingRead);
  const requests = [...backlog, ...Array.from({ length: random.pick([0, 1, 1, 2, 3, 6]) }, request)];
  const next = (): Buffer => Buffer.from(random.pick([request, upgrade])().text);
  const rest = random.pick([
    () => Buffer.alloc(0),
    () => Buffer.alloc(0),
    () => next().subarray(0, -random.pick([1, 2, random.int(1, 60)])),
    () => atBody(next())[0],
    () => mutate(random, next()),
    () => Buffer.concat([Buffer.from(random.pick(ODD_REQUESTS)), next()]),
    () => noise(random, random.pick([5, 100_000])),
  ])();
  const whole = [...requests.map(({ text }) => Buffer.from(text)), rest];
  const packets = random.pick([
    () => whole,
    () => [Buffer.concat(whole)],
    () => whole.flatMap((bytes) => splitOnce(random, bytes)),
  ])();
  const frames = Array.from({ length: random.int(0, 6) }, (_, at) => frameOf(random, at + 1, token));
  return {
    requests,
    isIntact: rest.length === 0,
    packets: packets.filter((bytes) => bytes.length > 0),
    frames: chunks(random, Buffer.concat(frames)).slice(0, 20),
    ending: random.pick(["wait", "wait", "wait", "end", "reset"] as const),
  };
}

function splitOnce(random: Random, bytes: Buffer): Buffer[] {
  return random.chance(0.5) ? atBody(bytes) : splitAt(bytes, random.int(0, bytes.length));
}

const splitAt = (bytes: Buffer, at: number): [Buffer, Buffer] => [bytes.subarray(0, at), bytes.subarray(at)];
const atBody = (request: Buffer): [Buffer, Buffer] => splitAt(request, request.indexOf("\r\n\r\n") + 4);

/** A frame of a channel or of a peer stream, whichever the connection is. */
function frameOf(random: Random, id: number, token: string): Buffer {
  const head = Buffer.from(`${random.pick(CALL_HEADS)}\nauthorization: Bearer ${token}`);
  const body = noise(random, random.pick([0, 0, 5, 3000]));
  const header = Buffer.alloc(9);
  header.writeUInt32BE(random.chance(0.8) ? id : random.uint32());
  header[4] = random.pick([0, 0, 0, 1, 2, 3, 4, 5, 0x80, 0x81]);
  header.writeUInt16BE(head.length, 5);
  header.writeUInt16BE(body.length, 7);
  const frame = random.chance(0.7)
    ? Buffer.concat([header, head, body])
    : encodeFrame(0, random.pick([body, "{}"]));
  return random.chance(0.3) ? mutate(random, frame) : frame;
}
