import { deepEqual, equal, ok } from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:http";
import { Duplex } from "node:stream";
import type { FastPathHead } from "../../../../ec2-node/http/fast-path-request.ts";
import { KnownHeaders, readHead } from "../../../../ec2-node/http/fast-path-request.ts";
import type { Random } from "../../../../sim/random.ts";
import { disorder, mutate } from "./mutate.ts";

const TARGETS = [
  "/command",
  "/v1/kv",
  "/v1/kv/app/a%20b/c.d",
  "/v1/kv/x?cas=5&flags=7",
  "/v1/kv/x?expire-in=1m30.5s&cas=0",
  "/v1/kv/a/b?raw&timeout=2s",
  "/v1/kv/.a/..b/...?raw",
  "/v1/txn",
  "/v1/txn?dc=dc1&stale=",
  "/v1/kv/x?index=5&wait=1m30.5s",
  "/v1/kv/a/?index=5&keys=&separator=%2F&token=a-b",
];
const HEADERS = ["Authorization: Bearer abc", "x-consul-token:abc", "Connection: keep-alive", "Accept: */*"];
const WORDS = [
  "/../",
  "/%2e%2E/",
  "/./",
  "\r\n\r\n",
  "\r\n ",
  "\t\r\nA:",
  "\r\nTransfer-Encoding: chunked\r\nA:",
  "\r\nContent-Length: 1\r\nA:",
];

/** This server never listens: the check passes streams to it directly. */
const server = createServer();

/**
 * Checks the fast path's parser. It may pass any request to node:http, but must parse a request that it handles as node:http
 * does.
 */
export async function httpHead(random: Random): Promise<boolean> {
  const target = random.pick(TARGETS);
  const method = target.startsWith("/v1/txn") ? "PUT" : random.pick(["GET", "PUT", "POST", "DELETE"]);
  const line = `${method} ${target} HTTP/1.1`;
  const headers = [random.pick(["Host: a.test:8000", "host: [::1]"]), random.pick(HEADERS)];
  if (method.startsWith("P")) headers.push(`Content-Length: ${random.int(0, 20)}`);
  const write = (lines: readonly string[]) => Buffer.from([line, ...lines, "", ""].join("\r\n"));
  const valid = write(headers);
  const bytes = random.chance(0.05) ? write(disorder(random, headers)) : mutate(random, valid, WORDS);

  const known = new KnownHeaders();
  for (let before = random.int(1, 2); before > 0; before--) equal(readHead(valid, known).type, "request");
  const head = readHead(bytes, known);
  equal(readHead(bytes, new KnownHeaders()).type, head.type, "earlier requests make no difference");
  if (head.type === "other") return false;
  equal(readHead(bytes.subarray(0, random.int(0, head.bodyAt - 1)), known).type, "other");
  await compare(head, bytes.subarray(0, head.bodyAt));
  return true;
}

async function compare(
  { request, bodyBytes }: FastPathHead & { type: "request" },
  bytes: Buffer,
): Promise<void> {
  const shown = JSON.stringify(bytes.toString("latin1"));
  const theirs = await readByNode(Buffer.concat([bytes, Buffer.alloc(bodyBytes)]));
  ok(theirs?.complete, `node:http does not take ${shown}`);
  deepEqual(
    [request.method, request.target, bodyBytes],
    [theirs.method, theirs.url, theirs.readableLength],
    shown,
  );
  for (const [name, value] of Object.entries(theirs.headers)) equal(request.headers.get(name), value, shown);
  const path = request.target.split("?")[0]!;
  equal(request.plainPath, path, shown);
  equal(unescape(new URL(`http://h${request.target}`).pathname), unescape(path), shown);
  const { searchParams } = new URL(request.url.replace(/\/\/[^/]*/, "//h"));
  const isLong = ["index", "recurse", "keys"].some((name) => searchParams.has(name));
  equal(request.isLongRead, request.method === "GET" && isLong, shown);
}

async function readByNode(bytes: Buffer): Promise<IncomingMessage | undefined> {
  const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  const seen: IncomingMessage[] = [];
  server.removeAllListeners("request").on("request", (request) => seen.push(request));
  server.emit("connection", socket);
  socket.push(bytes);
  await new Promise(setImmediate);
  const isRefused = socket.destroyed || seen.length !== 1;
  socket.destroy();
  return isRefused ? undefined : seen[0];
}
