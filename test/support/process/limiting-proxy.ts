import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import type { Sandbox } from "./sandbox.ts";

/** An HTTP proxy that serves each node under the path /ID, and rejects large requests with status 413. */
export interface LimitingProxy {
  limitBytes: number;
  /** The value of `--peers` that routes through the proxy. */
  readonly peers: string;
}

export async function openLimitingProxy(
  sandbox: Sandbox,
  ports: Readonly<Record<string, number>>,
): Promise<LimitingProxy> {
  const server = createServer(async (asked, answer) => {
    const [, id = "", path] = /^\/(\w+)(.*)/.exec(asked.url ?? "") ?? [];
    const body = Buffer.concat(await asked.toArray().catch(() => []));
    const port = ports[id];
    if (port === undefined || body.length > proxy.limitBytes) {
      answer.writeHead(port === undefined ? 404 : 413).end("<html>Refused</html>");
      return;
    }
    const options = { host: "127.0.0.1", port, path, method: asked.method, agent: false };
    request(options, (reply) =>
      reply.on("error", () => answer.destroy()).pipe(answer.writeHead(reply.statusCode!)),
    )
      .on("error", () => (answer.headersSent ? answer.destroy() : answer.writeHead(502).end()))
      .end(body);
  }).listen({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  sandbox.atEnd(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const peers = Object.keys(ports).map((id) => `${id}=${url}/${id}`);
  const proxy = { limitBytes: 1 << 20, peers: peers.join() };
  return proxy;
}
