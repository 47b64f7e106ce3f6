import { HTTPParser } from "http-parser-js";

export interface HttpMessage {
  /** The request line or the status line. */
  readonly line: string;
  readonly body: string;
}

const MAX_MESSAGE_BYTES = 1 << 20;

/** Parses the HTTP/1 messages in one direction of a proxied connection. */
export class HttpReader {
  /** Set when the bytes turn out to be another protocol or an endless stream. Parsing then stops. */
  hasGivenUp = false;
  readonly #parser: InstanceType<typeof HTTPParser>;
  #hasBegun = false;
  /** The bytes received since the last complete message. */
  #pendingBytes = 0;

  constructor(type: "REQUEST" | "RESPONSE", onMessage: (message: HttpMessage) => void) {
    let line = "";
    const body: Buffer[] = [];
    this.#parser = new HTTPParser(type);
    this.#parser[HTTPParser.kOnHeadersComplete] = (head) => {
      const version = `HTTP/${head.versionMajor}.${head.versionMinor}`;
      line =
        type === "REQUEST"
          ? `${HTTPParser.methods[head.method]} ${head.url} ${version}`
          : `${version} ${head.statusCode} ${head.statusMessage}`;
      // An interim response answers no request, and another protocol may follow it.
      if (type === "RESPONSE" && head.statusCode < 200) this.hasGivenUp = true;
    };
    this.#parser[HTTPParser.kOnBody] = (chunk, at, length) => body.push(chunk.subarray(at, at + length));
    this.#parser[HTTPParser.kOnMessageComplete] = () => {
      this.#pendingBytes = 0;
      if (!this.hasGivenUp) onMessage({ line, body: Buffer.concat(body.splice(0)).toString() });
    };
  }

  get isInMessage(): boolean {
    return this.#pendingBytes > 0;
  }

  push(chunk: Buffer): void {
    // The parser would wait for a line break, which a binary protocol may never send.
    if (!this.#hasBegun && !/^([A-Z]{3}|[A-Z]*$)/.test(chunk.toString("latin1", 0, 3)))
      this.hasGivenUp = true;
    this.#hasBegun = true;
    if (this.hasGivenUp) return;
    this.#pendingBytes += chunk.length;
    if (this.#parser.execute(chunk) instanceof Error || this.#pendingBytes > MAX_MESSAGE_BYTES)
      this.hasGivenUp = true;
  }

  /** Call this when the connection closes. It completes a response that has no Content-Length. */
  end(): void {
    this.#parser.finish();
  }
}
