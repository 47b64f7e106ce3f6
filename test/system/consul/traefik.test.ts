import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { HOSTS } from "../../support/process/hosts.ts";
import { call } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { isMissing, linesOfDocs, openStore, Program } from "./support/programs.ts";

const RULE = "routers/shop/rule";

describe.skipIf(isMissing("traefik")).concurrent.for(HOSTS)("Traefik on %s", ([, start]) => {
  test("Traefik serves a route from the store, follows its changes, and survives the leader's loss", async ({
    sandbox,
  }) => {
    const store = await openStore(sandbox, start, "ABC");
    const [port, shopPort] = await sandbox.ports(2);
    const shop = createServer((_, response) => response.end("shop")).listen(shopPort, "127.0.0.1");
    sandbox.atEnd(() => shop.close());
    await once(shop, "listening");
    const put = (key: string, body: string) =>
      until(`${key} is stored`, async () => {
        const { text } = await call(`${store.node.url}/v1/kv/traefik/http/${key}`, { method: "PUT", body });
        return text === "true";
      });
    const ask = (path: string) => call(`http://127.0.0.1:${port}${path}`);
    const served = (path: string) =>
      until(`${path} is served`, async () => (await ask(path)).text === "shop");

    const traefik = new Program(sandbox, "traefik", store);
    const settings = [
      "global: { checkNewVersion: false, sendAnonymousUsage: false }",
      `entryPoints: { web: { address: "127.0.0.1:${port}" } }`,
      linesOfDocs("Traefik", store),
    ];
    writeFileSync(join(traefik.folder, "traefik.yml"), settings.join("\n"));
    traefik.start("--configFile=traefik.yml");
    await until("Traefik has no route", async () => (await ask("/one")).status === 404);

    await put("services/shop/loadbalancer/servers/0/url", `http://127.0.0.1:${shopPort}`);
    await put("routers/shop/service", "shop");
    await put(RULE, "Path(`/one`)");
    await served("/one");
    await put(RULE, "Path(`/two`)");
    await served("/two");
    expect((await ask("/one")).status).toBe(404);

    const leader = await store.cluster.leader();
    await leader.kill();
    expect((await ask("/two")).text).toBe("shop");
    // Traefik knows only one node's address. On a busy machine that node may have been the killed leader, so restart it.
    if (leader === store.node) await leader.start();
    await put(RULE, "Path(`/three`)");
    await served("/three");
  });
});
