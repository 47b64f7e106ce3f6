import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";

const MAX_COPIED_BYTES = 4096;

/**
 * Writes a complete response, and returns the result of `socket.write`. If `keepAliveMs` is 0, the response announces that
 * the connection will close.
 */
export function writeResponse(
  socket: Socket,
  status: number,
  fields: Readonly<Record<string, string>>,
  body: string | Uint8Array,
  keepAliveMs: number,
): boolean {
  const length = typeof body === "string" ? Buffer.byteLength(body) : body.length;
  const head = headText(status, fields, `content-length: ${length}`, keepAliveMs);
  // Text with as many bytes as characters is ASCII. It is the same in UTF-8 and Latin-1, and Latin-1 is cheaper to
  // write.
  if (typeof body === "string") return socket.write(head + body, length === body.length ? "latin1" : "utf8");
  // Copying into one short write costs less than a gathered write of two buffers.
  if (length <= MAX_COPIED_BYTES) {
    return socket.write(
      head + Buffer.from(body.buffer, body.byteOffset, length).toString("latin1"),
      "latin1",
    );
  }
  socket.cork();
  socket.write(head, "latin1");
  const isTaken = socket.write(body);
  socket.uncork();
  return isTaken;
}

/** The chunk that completes a chunked response. A response that lacks it was cut off. */
export const LAST_CHUNK = "0\r\n\r\n";

/** Writes the head of a response whose body follows in chunks. */
export function writeChunkedHead(
  socket: Socket,
  status: number,
  fields: Readonly<Record<string, string>>,
  keepAliveMs: number,
): void {
  socket.write(headText(status, fields, "transfer-encoding: chunked", keepAliveMs), "latin1");
}

function headText(
  status: number,
  fields: Readonly<Record<string, string>>,
  framing: string,
  keepAliveMs: number,
): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
  for (const name in fields) head += `${name}: ${fields[name]}\r\n`;
  head += `${framing}\r\ndate: ${httpDate()}\r\n`;
  return keepAliveMs === 0
    ? `${head}connection: close\r\n\r\n`
    : `${head}connection: keep-alive\r\nkeep-alive: timeout=${Math.floor(keepAliveMs / 1000)}\r\n\r\n`;
}

let dateText = "";
let dateSecond = 0;

/** Returns the value of the Date header (RFC 9110, 5.6.7), cached for a second. */
function httpDate(): string {
  const second = Math.floor(Date.now() / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateText = new Date(second * 1000).toUTCString();
  }
  return dateText;
}
