/** Reads the replies of an HTTP/1.1 connection with one request at a time. */
export class HttpReplyReader {
  #kept: Buffer | null = null;
  /** The head of the last response, and its body if the status was not 200. */
  head = "";
  text = "";

  /** Parses the next bytes. Returns the response's status, or null while the response is incomplete. */
  take(buffer: Buffer, bytes: number): number | null {
    const part = buffer.subarray(0, bytes);
    const whole = this.#kept === null ? part : Buffer.concat([this.#kept, part]);
    const headEnd = whole.indexOf("\r\n\r\n");
    if (headEnd >= 0) this.head = whole.toString("latin1", 0, headEnd);
    if (headEnd < 0 || !isComplete(whole, this.head)) {
      // Copy the bytes, because the next read overwrites the buffer.
      this.#kept = this.#kept === null ? Buffer.from(whole) : whole;
      return null;
    }
    this.#kept = null;
    const status = 100 * (whole[9]! - 48) + 10 * (whole[10]! - 48) + (whole[11]! - 48);
    if (status !== 200) this.text = whole.toString("latin1", headEnd + 4);
    return status;
  }
}

function isComplete(reply: Buffer, head: string): boolean {
  const length = /\r\ncontent-length: (\d+)/i.exec(head)?.[1];
  if (length !== undefined) return reply.length >= head.length + 4 + Number(length);
  // Without Content-Length the response is chunked, and is complete when it ends with the empty chunk.
  return reply.length > head.length + 8 && reply.toString("latin1", reply.length - 5) === "0\r\n\r\n";
}
