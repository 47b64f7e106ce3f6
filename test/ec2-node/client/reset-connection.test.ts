import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo, Socket } from "node:net";
import { resolve } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../../exports/client-node.ts";

/**
 * macOS refuses every option on a socket that has been reset. Some releases of undici set the type of service outside any
 * promise, so that error ends the process (nodejs/undici#5544).
 */

const require = createRequire(import.meta.url);
const { packages } = JSON.parse(readFileSync("package-lock.json", "utf8"));
/** Wrangler and Miniflare bring their own copies. */
const COPIES = Object.keys(packages).filter((path) => path.endsWith("/undici"));

async function sendWith(copy: string, url: string): Promise<void> {
  // The package's main module would also install a global dispatcher, which later tests would inherit.
  const Client = require(resolve(copy, "lib/dispatcher/client.js"));
  const request = require(resolve(copy, "lib/api/api-request.js"));
  const client = new Client(url);
  await (await request.call(client, { method: "GET", path: "/" })).body.text();
  await client.close();
}

test.each(["the client", ...COPIES])(
  "%s survives a socket that refuses its type of service",
  async (sender) => {
    expect(COPIES).toContain("node_modules/undici");
    const stored = JSON.stringify({ ok: true, results: [{ ok: true, ModifyIndex: 7 }] });
    const server = createServer((_request, response) => response.end(stored)).listen(0, "127.0.0.1");
    await once(server, "listening");
    const imitateReset = vi.fn((message: unknown) => {
      Object.assign((message as { socket: Socket }).socket, {
        setTypeOfService() {
          throw new Error("setTypeOfService EINVAL");
        },
      });
    });
    subscribe("net.client.socket", imitateReset);
    onTestFinished(() => {
      unsubscribe("net.client.socket", imitateReset);
      server.close().closeAllConnections();
    });

    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await (COPIES.includes(sender) ? sendWith(sender, url) : createClient({ nodes: [url] }).put("x", "5"));
    expect(imitateReset).toHaveBeenCalled();
  },
);
