import type { OpenSocket } from "../../shared/client/object/socket.ts";
import { connectionPool } from "./http-transport.ts";

/** The parts of undici's `Dispatcher.dispatch` that the opening handshake of Node's WebSocket uses. */
interface Handshake {
  readonly origin: string;
  readonly path: string;
  readonly upgrade: string;
  readonly headers: Readonly<Record<string, string>>;
}

interface HandshakeHandler {
  onRequestStart(controller: object, context: object): void;
  onRequestUpgrade(controller: object, status: number, headers: object, socket: object): void;
  onResponseError(controller: object, error: Error): void;
}

declare const Deno: { createHttpClient(options: { caCerts: string[] }): object } | undefined;

/** Opens WebSockets that trust the certificate authorities in `ca`. Each runtime has its own option for that. */
export function socketsTrusting(ca: string): OpenSocket {
  const options =
    typeof Deno !== "undefined"
      ? { client: Deno.createHttpClient({ caCerts: [ca] }) }
      : process.versions.bun !== undefined
        ? { tls: { ca } }
        : { dispatcher: dispatcherTrusting(ca) };
  return (url, protocols) => new WebSocket(url, { protocols, ...options } as never);
}

function dispatcherTrusting(ca: string): object {
  const start = connectionPool(ca);
  return {
    dispatch({ origin, path, upgrade, headers }: Handshake, handler: HandshakeHandler): boolean {
      const request = start(origin, path, { headers: { ...headers, connection: "upgrade", upgrade } });
      const controller = { abort: (reason: Error) => request.destroy(reason) };
      handler.onRequestStart(controller, {});
      request.on("error", (error) => handler.onResponseError(controller, error));
      request.on("response", ({ statusCode }) => request.destroy(new Error(`HTTP ${statusCode}`)));
      request.on("upgrade", (response, socket, early) => {
        const rawHeaders = response.rawHeaders.map((text) => Buffer.from(text, "latin1"));
        if (early.length > 0) socket.unshift(early);
        handler.onRequestUpgrade({ ...controller, rawHeaders }, 101, response.headers, socket.setTimeout(0));
      });
      request.end();
      return true;
    },
  };
}
