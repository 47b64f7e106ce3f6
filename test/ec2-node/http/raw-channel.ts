import { once } from "node:events";
import type { Socket } from "node:net";
import { connect } from "node:net";
import { expect, onTestFinished } from "vitest";
import { CANCEL, CHANNEL_PATH, CHANNEL_PROTOCOL, Channel, LAST, MORE } from "../../../ec2-node/channel.ts";
import { POLLING } from "../../support/until.ts";

/** Encodes a frame independently of the product. */
export function frame(id: number, kind: number, head = "", body: string | Buffer = ""): Buffer {
  const header = Buffer.alloc(9);
  header.writeUInt32BE(id);
  header.writeUInt8(kind, 4);
  header.writeUInt16BE(head.length, 5);
  header.writeUInt16BE(Buffer.byteLength(body), 7);
  return Buffer.concat([header, Buffer.from(head, "latin1"), Buffer.from(body)]);
}

/** Asks for a channel, and returns the response's status. `headers` are whole lines. */
export async function askForChannel(
  port: number,
  headers = "",
  host = "node",
): Promise<{ socket: Socket; status: number }> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => undefined);
  onTestFinished(() => void socket.destroy());
  socket.write(
    `GET ${CHANNEL_PATH} HTTP/1.1\r\nhost: ${host}\r\nconnection: upgrade\r\nupgrade: ${CHANNEL_PROTOCOL}\r\n${headers}\r\n`,
  );
  const [reply] = (await once(socket, "data")) as [Buffer];
  const rest = reply.subarray(reply.indexOf("\r\n\r\n") + 4);
  if (rest.length > 0) socket.pause().unshift(rest);
  return { socket, status: Number(reply.toString("latin1", 9, 12)) };
}

export interface RawResponse {
  readonly status: number;
  body: string;
  isComplete: boolean;
}

/** A channel on which a test sends any frames that it likes. */
export async function rawChannel(port: number, host?: string) {
  const { socket, status } = await askForChannel(port, "", host);
  expect(status).toBe(101);
  const responses = new Map<number, RawResponse>();
  const canceled: number[] = [];
  const channel = new Channel(socket, Buffer.alloc(0), (id, kind, head, body) => {
    if (kind === CANCEL) canceled.push(id);
    if (kind > MORE) return;
    if (head !== "") responses.set(id, { status: Number.parseInt(head, 10), body: "", isComplete: false });
    const response = responses.get(id)!;
    response.body += body.toString("latin1");
    response.isComplete = kind === LAST;
  });
  socket.resume();
  const response = async (id: number): Promise<RawResponse> => {
    await expect.poll(() => responses.get(id)?.isComplete, POLLING).toBe(true);
    return responses.get(id)!;
  };
  return {
    socket,
    channel,
    responses,
    response,
    canceled,
    closed: () => expect.poll(() => socket.destroyed, POLLING).toBe(true),
  };
}
