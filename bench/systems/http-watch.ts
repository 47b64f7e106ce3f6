import { connect } from "node:net";
import { HttpReplyReader } from "./http-reply.ts";

/** The longest wait that Raft Lite and Consul grant. So a watch stays open while the other products take their turns. */
const WAIT = "wait=600s";
const [CR, LF] = [13, 10];
const LAST_CHUNK = /(^|\r\n)0\r\n\r\n$/;

/**
 * Watches a key over HTTP/1.1, and returns a function that ends the watch. `onAnswer` is called for the key's present state,
 * and then for each change. The watcher long-polls if it does not ask for a stream, or if the server ignores `?stream`.
 */
export function watchOverHttp(
  port: number,
  key: string,
  asksForStream: boolean,
  onAnswer: (error?: Error) => void,
): () => void {
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  let end = (): void => void socket.destroy();
  const ask = (query: string): void => {
    socket.write(`GET /v1/kv/${key}?${query}&${WAIT} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`);
  };

  const reader = new HttpReplyReader();
  const takePoll = (bytes: Buffer): void => {
    const status = reader.take(bytes, bytes.length);
    if (status === null) return;
    if (status === 200) ask(`index=${/\r\nx-consul-index: (\d+)/i.exec(reader.head)?.[1]}`);
    onAnswer(status === 200 ? undefined : new Error(`HTTP ${status}: ${reader.text}`));
  };

  let lastByte: number | undefined;
  const takeLines = (bytes: Buffer): void => {
    // A line of the stream ends with LF alone, and the framing of a chunk with CR LF.
    for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1))
      if ((bytes[at - 1] ?? lastByte) !== CR) onAnswer();
    lastByte = bytes.at(-1);
    if (LAST_CHUNK.test(bytes.subarray(-7).toString("latin1"))) onAnswer(new Error("a stream has ended"));
  };

  let first = Buffer.alloc(0);
  let take = (bytes: Buffer): void => {
    first = Buffer.concat([first, bytes]);
    const headEnd = first.indexOf("\r\n\r\n");
    if (headEnd < 0) return;
    const isStream = /\r\ncontent-type: application\/x-ndjson/i.test(first.toString("latin1", 0, headEnd));
    if (asksForStream && !isStream) {
      // The polls get a new connection, because `?stream` takes one off the fast path of a release that ignores it.
      end();
      end = watchOverHttp(port, key, false, onAnswer);
      return;
    }
    take = isStream ? takeLines : takePoll;
    take(isStream ? first.subarray(headEnd + 4) : first);
  };

  socket.on("error", onAnswer).on("end", () => onAnswer(new Error("a connection was closed")));
  socket.on("data", (bytes: Buffer) => take(bytes));
  ask(asksForStream ? "stream" : "index=0");
  return () => end();
}
