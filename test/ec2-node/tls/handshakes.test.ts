import { spawnSync } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { connect } from "node:tls";
import { expect, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { TlsListener } from "../../../ec2-node/tls/tls-listener.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { writeSet } from "./support.ts";

const [own, foreign] = await Promise.all([createCa(), createCa()]);

async function listening(sandbox: Sandbox) {
  const { files, pem } = await writeSet(sandbox.directory, own);
  const said: string[] = [];
  const tls = new NodeTls(files, (trace) => trace.type === "refused" && said.push(trace.message));
  const listener = new TlsListener(tls, "nodes");
  const server = createServer((socket) => listener.take(socket, (served) => served.end().resume()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  sandbox.atEnd(() => [tls.close(), listener.close(), server.close()]);
  const { port } = server.address() as AddressInfo;
  let now = 0;
  vi.spyOn(performance, "now").mockImplementation(() => now);
  /** Makes one connection at the given time in seconds, and waits until the listener has seen it close. */
  const rpcAt = async (second: number, options: ConnectionOptions) => {
    now = 1000 * second;
    const caller = connect({ host: "127.0.0.1", port, ...options });
    caller.on("error", () => {}).resume();
    const [socket] = await once(server, "connection");
    await new Promise((resolve) => socket.once("close", resolve));
  };
  return { said, rpcAt, pem, port };
}

test("aborted TLS handshakes are logged only if they keep occurring", async ({ sandbox }) => {
  const { said, rpcAt, pem } = await listening(sandbox);
  // This client disconnects without a TLS alert, like a client that has timed out.
  const hangsUp = { ca: foreign.cert };
  for (const second of [0, 0.5, 1, 2]) await rpcAt(second, hangsUp);
  await rpcAt(2.5, pem);
  for (const second of [4, 6, 30, 31, 32]) await rpcAt(second, hangsUp);
  expect(said).toEqual([]);
  await rpcAt(33, hangsUp);
  expect(said).toEqual([expect.stringContaining("with 127.0.0.1 failed: it may trust a different CA")]);
});

test("a handshake that OpenSSL refuses is reported at once", async ({ sandbox }) => {
  const { said, rpcAt } = await listening(sandbox);
  await rpcAt(0, { ca: own.cert, maxVersion: "TLSv1.2", ciphers: "AES128-SHA" });
  expect(said).toEqual([expect.stringContaining("The TLS handshake with 127.0.0.1 failed")]);
});

test.runIf(hasTool("curl") && /OpenSSL/.test(String(spawnSync("curl", ["--version"]).stdout)))(
  "a TLS alert from curl is logged immediately, with the caller's address",
  { tags: "long" },
  async ({ sandbox }) => {
    const { said, port } = await listening(sandbox);
    const { files } = await writeSet(sandbox.folder("foreign"), foreign);
    sandbox.run("curl", "curl", ["--noproxy", "*", "--cacert", files.caFile, `https://127.0.0.1:${port}`]);
    await vi.waitFor(
      () => expect(said).toEqual([expect.stringContaining("handshake with 127.0.0.1 failed")]),
      20_000,
    );
  },
);
