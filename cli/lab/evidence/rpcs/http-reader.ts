export interface HttpMessage {
  /** The request line or the status line. */
  readonly line: string;
  readonly body: string;
}

const MAX_MESSAGE_BYTES = 1 << 20;
const FIRST_LINE = /^([A-Z]+ \S+ HTTP\/1\.[01]|HTTP\/1\.[01] [2-5]\d\d.*)$/;

/**
 * Parses the HTTP/1 messages in one direction of a proxied connection. `http-parser-js` would save 26 lines, but it drops the
 * chunked body of a request that offers an upgrade, as Java's client does, and does not say whether a message has begun.
 */
export class HttpReader {
  /** Set when the bytes turn out to be another protocol or an endless stream. Parsing then stops. */
  hasGivenUp = false;
  readonly #onMessage: (message: HttpMessage) => void;
  /** The unparsed bytes, as a Latin-1 string. */
  #bytes = "";

  constructor(onMessage: (message: HttpMessage) => void) {
    this.#onMessage = onMessage;
  }

  get isInMessage(): boolean {
    return this.#bytes !== "";
  }

  push(chunk: Buffer): void {
    if (this.hasGivenUp) return;
    this.#bytes += chunk.toString("latin1");
    while (this.#take(false));
    if (this.#bytes.length > MAX_MESSAGE_BYTES || !/^([A-Z]{3}|[A-Z]*$)/.test(this.#bytes)) this.#giveUp();
  }

  /** Call this when the connection closes. It completes a response that has no Content-Length. */
  end(): void {
    this.#take(true);
  }

  #giveUp(): false {
    this.hasGivenUp = true;
    this.#bytes = "";
    return false;
  }

  #take(hasEnded: boolean): boolean {
    const headEnd = this.#bytes.indexOf("\r\n\r\n");
    if (headEnd < 0) return false;
    const head = this.#bytes.slice(0, headEnd);
    const line = head.split("\r\n", 1)[0]!;
    if (!FIRST_LINE.test(line)) return this.#giveUp();
    const rest = this.#bytes.slice(headEnd + 4);
    const body = /^transfer-encoding: *chunked/im.test(head) ? chunked(rest) : plain(head, rest, hasEnded);
    if (body === null) return false;
    this.#bytes = rest.slice(body.size);
    this.#onMessage({ line, body: Buffer.from(body.bytes, "latin1").toString() });
    return true;
  }
}

interface FramedBody {
  readonly bytes: string;
  /** The size, including the framing. */
  readonly size: number;
}

/** Returns a body that is not chunked, or null if it is incomplete. */
function plain(head: string, rest: string, hasEnded: boolean): FramedBody | null {
  const length = /^content-length: *(\d+)/im.exec(head)?.[1];
  const endsWithConnection = length === undefined && /^HTTP\S+ (?!204|304)/.test(head);
  if (endsWithConnection) return hasEnded ? { bytes: rest, size: rest.length } : null;
  const size = Number(length ?? 0);
  return rest.length < size ? null : { bytes: rest.slice(0, size), size };
}

function chunked(rest: string): FramedBody | null {
  let bytes = "";
  for (let at = 0; ;) {
    const start = rest.indexOf("\r\n", at) + 2;
    const length = Number.parseInt(rest.slice(at, start), 16);
    if (start < 2 || !(length >= 0) || rest.length < start + length + 2) return null;
    bytes += rest.slice(start, start + length);
    at = start + length + 2;
    if (length === 0) return { bytes, size: at };
  }
}
