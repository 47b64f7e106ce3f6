import { once } from "node:events";
import { connect } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { listen } from "../../../ec2-node/http/server.ts";
import { encodeFrame, PEER_PROTOCOL, PeerFrameReader } from "../../../ec2-node/peers/peer-frames.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { POLLING } from "../../support/until.ts";

const IGNORED = { frame() {}, badText() {}, tooLarge() {} };

test("at the limit, the streams with the oldest unfinished frames are closed, and a whole frame is served", {
  tags: "long",
}, async () => {
  const sizes: number[] = [];
  const streams = new PeerStreamsIn({
    secret: undefined,
    onPeer() {},
    async exchange(body) {
      sizes.push(body.length);
      return { status: 200, body: "", peer: null };
    },
  });
  const server = await listen({ host: "127.0.0.1", port: 0, streams, handler: () => new Promise(() => {}) });
  onTestFinished(() => server.close(0));
  const frame = encodeFrame(0, Buffer.alloc(15 << 20));
  const open = async (bytes: Buffer) => {
    const socket = connect(server.port, "127.0.0.1").on("error", () => undefined);
    socket.write(`GET /raft HTTP/1.1\r\nhost: n\r\nconnection: upgrade\r\nupgrade: ${PEER_PROTOCOL}\r\n\r\n`);
    await once(socket, "data");
    await new Promise((resolve) => socket.resume().write(bytes, resolve));
    return socket;
  };
  // This stream is the oldest, but has finished its frame.
  const sockets = [await open(frame)];
  for (let count = 0; count < 5; count++) sockets.push(await open(frame.subarray(0, -1)));
  sockets.push(await open(frame));
  await expect.poll(() => sizes, POLLING).toEqual([15 << 20, 15 << 20]);
  await expect
    .poll(() => sockets.map((socket) => socket.destroyed), POLLING)
    .toEqual([false, true, true, false, false, false, false]);
});

test("a frame that arrives byte by byte counts as the memory that its chunks take", () => {
  const reader = new PeerFrameReader(1 << 20, IGNORED);
  for (const byte of encodeFrame(0, Buffer.alloc(1000)).subarray(0, -1)) reader.push(Buffer.of(byte));
  expect(reader.heldBytes).toBeGreaterThan(100 * 1000);
});

test("the start of a frame does not keep the frame before it in memory", () => {
  const bodies: Uint8Array[] = [];
  const reader = new PeerFrameReader(1 << 20, {
    ...IGNORED,
    frame: (_, body) => bodies.push(body as Buffer),
  });
  const second = encodeFrame(0, Buffer.from("ab"));
  const chunk = Buffer.concat([encodeFrame(0, Buffer.alloc(100_000)), second.subarray(0, -1)]);
  reader.push(chunk);
  // The reader would see this change through a view of the chunk.
  chunk.fill(0);
  reader.push(second.subarray(-1));
  expect(String(bodies[1])).toBe("ab");
});
