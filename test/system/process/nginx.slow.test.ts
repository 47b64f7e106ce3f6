import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { createClient } from "../../../ec2-node/client/client.ts";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { findTool } from "../../support/process/find-tool.ts";
import { expectWatchFollows } from "../../support/process/follow-key.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const NGINX = findTool("nginx");
const BLOCK = blocksOf("docs/operating/machines.md", "nginx")[0]!;

/** Starts three nodes, and nginx with `block` in front of them. Returns nginx's URL. */
async function behindNginx(sandbox: Sandbox, block: string, flags = ["--no-auth"]): Promise<string> {
  const cluster = await sandbox.cluster("ABC", flags);
  cluster.start();
  await cluster.leader();
  const address = `127.0.0.1:${(await sandbox.ports(1))[0]}`;
  const local = block
    .replace(/10\.0\.0\.(\d):8000/g, (_, number) => `127.0.0.1:${cluster.nodes[number - 1]!.port}`)
    .replace(/listen \d+/, `listen ${address}`);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const prefix = sandbox.folder("nginx");
  // One process, so that no worker outlives the test or runs as another user.
  const main = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}`;
  writeFileSync(
    join(prefix, "nginx.conf"),
    `${main} http { access_log off; ${temporary.join(" ")}\n${local}}`,
  );
  sandbox.run("nginx", NGINX!, ["-e", "stderr", "-p", prefix, "-c", "nginx.conf"]);
  await until("nginx answers", async () => (await call(`http://${address}/health`)).status === 200);
  return `http://${address}`;
}

test.skipIf(NGINX === null)(
  "the manual's nginx block serves any key, streams, long polls, large values and the web UI",
  { timeout: 240_000 },
  async ({ sandbox }) => {
    const url = await behindNginx(sandbox, BLOCK);
    const client = createClient({ nodes: [url] });
    // By default, nginx gives up after 60 s.
    const { modifyIndex } = await client.put("still", "1");
    const poll = call(`${url}/v1/kv/still?raw&index=${modifyIndex}&wait=62s`, { timeoutMs: 120_000 }).catch(
      String,
    );

    for (const key of ["/a", "a//b", "a/../b", "a/", "a\\b;c", "%41?#", `/${"%".repeat(511)}`]) {
      await client.put(key, key);
      expect((await client.get(key))?.text()).toBe(key);
    }
    expect(await client.keys("a/")).toEqual(["a/", "a/../b", "a//b"]);
    await using lock = await client.lock("/job");
    await expectWatchFollows(sandbox, url);

    const stream = (await fetch(`${url}/v1/kv/x?stream&wait=10m`)).body!.getReader();
    expect(Buffer.from((await stream.read()).value!).toString()).toContain('"Key":"x"');
    await stream.cancel();

    const largest = "v".repeat(1 << 20);
    expect(await runRaftLite(sandbox, url, ["kv", "put", "/large", "-"], largest)).toMatchObject({ code: 0 });
    expect((await client.get("/large"))?.text() === largest).toBe(true);
    const tooLarge = await call(`${url}/v1/kv/large`, { method: "PUT", body: `${largest}v` });
    expect(tooLarge.text).toContain("body-too-large");

    const fromPage = { method: "PUT", body: "1", headers: { origin: url } };
    expect((await call(`${url}/v1/kv/page`, fromPage)).status).toBe(200);

    expect(await poll).toMatchObject({ status: 200, text: "1" });
    expect(lock.lost.aborted).toBe(false);
  },
);

test.skipIf(NGINX === null)("the manual's nginx block does not open protected nodes", async ({ sandbox }) => {
  const url = await behindNginx(sandbox, BLOCK, []);
  await expect(createClient({ nodes: [url] }).get("x")).rejects.toMatchObject({ code: "protected" });
});

test.skipIf(NGINX === null)("with a slash in proxy_pass, a changed key is refused", async ({ sandbox }) => {
  const url = await behindNginx(sandbox, BLOCK.replace("http://raft;", "http://raft/;"));
  const client = createClient({ nodes: [url] });
  await client.put("app/config", "other");
  await expect(client.get("/app/config")).rejects.toMatchObject({ code: "bad-path" });
  expect((await runRaftLite(sandbox, url, ["kv", "put", "/app/config", "1"])).stderr).toContain("proxy_pass");
  expect((await client.get("app/config"))?.text()).toBe("other");
});

test.skipIf(NGINX === null)(
  "a rule for a path still applies if nginx forwards upgrades",
  async ({ sandbox }) => {
    const upgrading = "proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;";
    const block = `upstream raft { server 10.0.0.1:8000; }
    server { listen 80; location /v1/kv/hidden { return 403; }
      location / { proxy_pass http://raft; proxy_http_version 1.1; ${upgrading} proxy_set_header X-Forwarded-For $remote_addr; } }`;
    const client = createClient({ nodes: [await behindNginx(sandbox, block)] });
    expect(await client.get("shown")).toBeNull();
    await expect(client.get("hidden")).rejects.toMatchObject({ status: 403 });
  },
);
