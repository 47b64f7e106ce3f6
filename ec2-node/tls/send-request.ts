import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request as requestHttp } from "node:http";
import type { RequestOptions } from "node:https";
import { request as requestHttps } from "node:https";

/** Sends a request over HTTP or HTTPS, and resolves when the response begins. `options.timeout` ends it after so long a silence. */
export async function sendRequest(
  url: string,
  options: RequestOptions,
  body?: string | Buffer,
): Promise<IncomingMessage> {
  const request = (url.startsWith("https:") ? requestHttps : requestHttp)(url, options);
  if (options.timeout)
    request.on("timeout", () => request.destroy(Object.assign(new Error(), { name: "TimeoutError" })));
  // An error after the response has begun is caught where the response is read.
  request.on("error", () => {}).end(body);
  return (await once(request, "response"))[0];
}
