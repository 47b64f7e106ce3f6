import { fdatasync, fsyncSync, openSync, writeSync } from "node:fs";
import type { Server, Socket } from "node:net";
import { connect, createServer } from "node:net";

/**
 * A member of the floor: `floor-child.ts FILE PORT [FOLLOWER'S PORT…]`. The leader reads a request, sends its bytes to the
 * followers, and replies when it and one follower have synced them. There is no Raft, no checksum and no store.
 * Positions count bytes.
 */

const HOST = "127.0.0.1";
const PAGE_BYTES = 4096;
const FILE_BYTES = 1024 * PAGE_BYTES;
/** A follower acknowledges with its durable position. */
const ACK_BYTES = 6;
const REPLY = Buffer.from("HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\ntrue");

/** A disk or a follower. It takes one group at a time: all bytes that came during the group before. */
class Copy {
  durable = 0;
  #sent = 0;
  #queue: Buffer[] = [];
  readonly #send: (group: Buffer, end: number) => void;

  constructor(send: (group: Buffer, end: number) => void) {
    this.#send = send;
  }

  add(bytes: Buffer): void {
    if (this.#queue.push(bytes) === 1 && this.durable === this.#sent) setImmediate(this.#flush);
  }

  confirm(position: number): void {
    this.durable = position;
    if (this.#queue.length > 0 && this.durable === this.#sent) setImmediate(this.#flush);
  }

  readonly #flush = (): void => {
    const group = Buffer.concat(this.#queue.splice(0));
    this.#sent += group.length;
    this.#send(group, this.#sent);
  };
}

/** The file is written round and round, so that a sync never has to record a new size. */
function onDisk(path: string, onDurable: (position: number) => void): Copy {
  const file = openSync(path, "w");
  // One large write would make large pages in the kernel's cache, and each sync would write a whole one.
  for (let at = 0; at < FILE_BYTES; at += PAGE_BYTES) writeSync(file, Buffer.alloc(PAGE_BYTES));
  fsyncSync(file);
  const copy = new Copy((group, end) => {
    writeSync(file, group, 0, group.length, (end - group.length) % FILE_BYTES);
    fdatasync(file, (error) => {
      if (error !== null) throw error;
      copy.confirm(end);
      onDurable(end);
    });
  });
  return copy;
}

function atFollower(port: number, onDurable: () => void): Copy {
  let socket: Socket;
  let rest: Buffer = Buffer.alloc(0);
  const copy = new Copy((group) => socket.write(group));
  const onAcks = (bytes: Buffer) => {
    const acks = rest.length === 0 ? bytes : Buffer.concat([rest, bytes]);
    const end = acks.length - (acks.length % ACK_BYTES);
    rest = acks.subarray(end);
    if (end === 0) return;
    copy.confirm(acks.readUIntBE(end - ACK_BYTES, ACK_BYTES));
    onDurable();
  };
  socket = connect({ host: HOST, port, noDelay: true }).on("data", onAcks);
  return copy;
}

function follower(path: string): Server {
  let leader: Socket;
  const disk = onDisk(path, (position) => {
    const ack = Buffer.allocUnsafe(ACK_BYTES);
    ack.writeUIntBE(position, 0, ACK_BYTES);
    leader.write(ack);
  });
  return createServer({ noDelay: true }, (socket) => {
    socket.on("error", () => {});
    socket.on("data", (bytes: Buffer) => {
      leader = socket;
      disk.add(bytes);
    });
  });
}

function leader(path: string, followerPorts: readonly number[]): Server {
  const waiting: { readonly client: Socket; readonly end: number }[] = [];
  let end = 0;
  const reply = () => {
    const committed = Math.min(disk.durable, Math.max(...followers.map(({ durable }) => durable)));
    while (waiting.length > 0 && waiting[0]!.end <= committed) waiting.shift()!.client.write(REPLY);
  };
  const disk = onDisk(path, reply);
  const followers = followerPorts.map((port) => atFollower(port, reply));
  const copies = [...followers, disk];
  return createServer({ noDelay: true }, (client) => {
    client.on("error", () => {});
    // The load generator writes a put at once, and loopback delivers it in one piece.
    client.on("data", (request: Buffer) => {
      end += request.length;
      waiting.push({ client, end });
      for (const copy of copies) copy.add(request);
    });
  });
}

const [path, port, ...followerPorts] = process.argv.slice(2) as [string, string, ...string[]];
const server = followerPorts.length > 0 ? leader(path, followerPorts.map(Number)) : follower(path);
server.listen(Number(port), HOST);
