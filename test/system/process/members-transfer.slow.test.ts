import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { writeCertificates } from "../../../cli/certs/certificate-directory.ts";
import { createClient } from "../../../exports/client-node.ts";
import { test } from "../../support/process/sandbox-test.ts";

const [ADMIN, APP] = ["a".repeat(32), "b".repeat(32)];
const FLAGS =
  "--host 127.0.0.1 --tls-cert tls/node.pem --tls-key tls/node-key.pem --tls-ca tls/ca.pem --token-file tokens";

test("`members transfer` works with TLS and tokens through any node, and fails no write", async ({
  sandbox,
}) => {
  await writeCertificates(sandbox.folder("tls"), ["127.0.0.1"], 30);
  const files = { tokens: `admin ${ADMIN} all\napp ${APP} write:n\n`, admin: ADMIN, app: APP };
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(sandbox.directory, name), text, { mode: 0o600 });
  const ports = await sandbox.ports(3);
  const urls = ports.map((port) => `https://127.0.0.1:${port}`);
  for (const [at, port] of ports.entries())
    sandbox.node({ id: "ABC"[at]!, port, words: [...FLAGS.split(" "), "--peers", urls.join()] }).start();
  const ca = readFileSync(join(sandbox.directory, "tls/ca.pem"));
  const client = createClient({ nodes: urls, ca, token: APP, timeoutMs: 30_000 });
  let count = await client.increment("n");
  let isRunning = true;
  const load = Promise.all(
    [1, 2, 3].map(async () => {
      for (; isRunning; count++) await client.increment("n");
    }),
  );
  const transfer = async (line: string) => {
    const running = sandbox.raftLite(line, `members transfer ${line} --ca tls/ca.pem`.split(" "));
    return `${(await running.ended()).code}: ${running.stdout}${running.stderr}`;
  };
  try {
    for (const id of "BCA")
      expect(await transfer(`${id} --url ${urls[0]} --token-file admin`)).toMatch(
        `0: Member ${id} is the leader`,
      );
    expect(await transfer(`--url ${urls[1]} --token-file admin`)).toMatch(/^0: Member [BC] is the leader/);
    expect(await transfer(`A --url ${urls[1]} --token-file app`)).toMatch(/^1: .*\ball\b/);
  } finally {
    isRunning = false;
    await load;
  }
  expect((await client.get("n"))?.text()).toBe(String(count));
});
