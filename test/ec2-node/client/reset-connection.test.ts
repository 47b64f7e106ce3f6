import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../../exports/client-node.ts";

/**
 * macOS refuses every option on a socket that has been reset. Some releases of undici set the type of service outside any
 * promise, so that error ends the process (nodejs/undici#5544).
 */

test("the client survives a socket that refuses its type of service", async () => {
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

  await createClient({ nodes: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] }).put("x", "5");
  expect(imitateReset).toHaveBeenCalled();
});

test("Miniflare shares the client's undici, although it asks for a release that crashes", () => {
  const { packages } = JSON.parse(readFileSync("package-lock.json", "utf8"));
  expect(Object.keys(packages).filter((path) => path.endsWith("/undici"))).toEqual(["node_modules/undici"]);
});
