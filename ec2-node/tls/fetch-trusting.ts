import { Readable } from "node:stream";
import { readAll } from "../http/read-all.ts";
import { sendRequest } from "./send-request.ts";

/**
 * Like `fetch`, but trusts the CAs in `ca`, or Node's own if `ca` is undefined. It follows no redirects. Unless
 * `isStreamed`, it reads the whole body first, and rejects a long one.
 */
export async function fetchTrusting(
  ca: string[] | undefined,
  request: Request,
  { isStreamed = false }: { readonly isStreamed?: boolean } = {},
): Promise<Response> {
  const { url, method, signal } = request;
  const headers = Object.fromEntries(request.headers);
  const body = Buffer.from(await request.arrayBuffer());
  // `rejectUnauthorized` is set explicitly, so that an environment variable cannot disable certificate verification.
  const options = { method, signal, ca, headers, rejectUnauthorized: true };
  try {
    const reply = await sendRequest(url, options, body);
    const bytes = isStreamed && reply.statusCode === 200 ? null : Buffer.from(await readAll(reply));
    const content = bytes ?? (Readable.toWeb(reply) as ReadableStream<Uint8Array>);
    return new Response(bytes?.length === 0 ? null : content, {
      status: reply.statusCode ?? 0,
      headers: Object.entries(reply.headers).map(([name, value]): [string, string] => [name, String(value)]),
    });
  } catch (cause) {
    request.signal.throwIfAborted();
    throw new TypeError("fetch failed", { cause });
  }
}
