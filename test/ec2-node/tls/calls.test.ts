import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { createSecureContext } from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { HttpTransport } from "../../../ec2-node/peers/transport.ts";
import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";

/** Starts a TLS server that closes each connection after its response, and records whether the TLS session was resumed. */
async function serve() {
  const ca = await createCa();
  const resumed: boolean[] = [];
  const server = createServer(await issueCertificate(ca, ["127.0.0.1"], 30), (request, response) => {
    resumed.push((request.socket as TLSSocket).isSessionReused());
    request.resume().on("end", () => response.writeHead(200, { connection: "close" }).end("{}"));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { ca: ca.cert, resumed, url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test("no request is sent to a server with an untrusted CA, even with NODE_TLS_REJECT_UNAUTHORIZED=0", async () => {
  const [own, foreign] = [await serve(), await serve()];
  vi.stubEnv("NODE_TLS_REJECT_UNAUTHORIZED", "0");
  await expect(fetchTrusting([own.ca], new Request(foreign.url))).rejects.toThrow("fetch failed");
  expect(foreign.resumed).toEqual([]);
  expect((await fetchTrusting([own.ca], new Request(own.url))).status).toBe(200);
});

test("each connection to a peer has its certificates checked again", async () => {
  const { ca, resumed, url } = await serve();
  const transport = new HttpTransport({ secureContext: createSecureContext({ ca }) });
  onTestFinished(() => transport.close());
  for (let call = 0; call < 2; call++) await transport.post(url, "{}", 20_000);
  expect(resumed).toEqual([false, false]);
});
