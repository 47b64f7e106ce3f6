import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import { readAll } from "../http/read-all.ts";

/**
 * As `fetch`, which cannot be given CAs; undefined stands for Node's own. For short replies: it reads the whole body, and
 * follows no redirect.
 */
export async function fetchTrusting(ca: string[] | undefined, request: Request): Promise<Response> {
  const { url, method, signal } = request;
  const body = Buffer.from(await request.arrayBuffer());
  // Without `rejectUnauthorized` a variable of the environment could turn the check off.
  const options = {
    method,
    signal,
    ca,
    rejectUnauthorized: true,
    headers: Object.fromEntries(request.headers),
  };
  try {
    const call = (url.startsWith("https:") ? requestHttps : requestHttp)(url, options);
    // An error after the response has begun is caught where the response is read.
    call.on("error", () => {}).end(body);
    const [reply] = (await once(call, "response")) as [IncomingMessage];
    const bytes = await readAll(reply);
    return new Response(bytes.length === 0 ? null : Buffer.from(bytes), {
      status: reply.statusCode ?? 0,
      headers: Object.entries(reply.headers).map(([name, value]): [string, string] => [name, String(value)]),
    });
  } catch (cause) {
    request.signal.throwIfAborted();
    throw new TypeError("fetch failed", { cause });
  }
}
