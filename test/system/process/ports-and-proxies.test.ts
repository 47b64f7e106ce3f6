import { once } from "node:events";
import { createServer } from "node:http";
import { describe, expect } from "vitest";
import { isLoopbackUrl } from "../../../ec2-node/tls/send-request.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const HOST = "127.0.0.1";
const NODE = ["node", "--id", "A", "--host", HOST];

/** Starts a server that refuses every request, and returns the list of requested URLs. */
async function otherProgram(sandbox: Sandbox, port: number, reusePort = false): Promise<string[]> {
  const urls: string[] = [];
  const server = createServer((request, response) => {
    urls.push(request.url!);
    response.writeHead(403).end();
  });
  await once(server.listen({ host: HOST, port, reusePort }), "listening");
  sandbox.atEnd(() => server.close().closeAllConnections());
  return urls;
}

describe.skipIf(process.platform !== "linux")("a port of another program", { tags: "long" }, () => {
  // SO_REUSEPORT imitates macOS and Windows, where two programs can share a port.
  const sharing = `import { Server } from "node:net";
    const { listen } = Server.prototype;
    Server.prototype.listen = function (options, ...rest) {
      return listen.call(this, options.port ? { ...options, reusePort: true } : options, ...rest);
    };`;
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(sharing)}`,
  };

  test.for([
    ["start", (busy: number) => ["start", "--nodes", "1", "--port", busy]],
    ["node", (busy: number) => [...NODE, "--port", busy]],
    ["--client-port", (busy: number) => [...NODE, "--port", busy + 1, "--client-port", busy]],
  ] as const)("%s warns once and starts, if it can listen too", async ([name, words], { sandbox }) => {
    const [busy] = await sandbox.ports(2);
    await otherProgram(sandbox, busy!, true);
    const running = sandbox.raftLite(name, words(busy!).map(String), { env });
    await running.line(/Started on port/);
    await running.line(new RegExp(`warning: port ${busy} is in use`));
    expect(running.count(/is in use/)).toBe(1);
  });

  test("a node that cannot listen prints only its error", async ({ sandbox }) => {
    const [busy] = await sandbox.ports(1);
    await otherProgram(sandbox, busy!);
    const running = sandbox.raftLite("node", [...NODE, "--port", String(busy)]);
    expect((await running.ended()).code).toBe(1);
    expect(running.count(/is in use/)).toBe(1);
  });
});

test("commands skip the environment's proxy only for loopback", { tags: "long" }, async ({ sandbox }) => {
  const [proxy, port] = await sandbox.ports(3);
  const proxied = await otherProgram(sandbox, proxy!);
  const variables = {
    NODE_USE_ENV_PROXY: "1",
    http_proxy: `http://${HOST}:${proxy}`,
    no_proxy: "",
    NO_PROXY: "",
  };
  const run = (...words: string[]) =>
    sandbox.raftLite(words[0]!, words, { env: { ...process.env, ...variables } });
  await run("start", "--nodes", "2", "--port", String(port)).line(/Became Leader/);

  expect((await run("command", "SET x=5", "--url", `${HOST}:${port}`).ended()).code).toBe(0);
  expect((await run("kv", "get", "x", "--url", `localhost:${port}`).ended()).code).toBe(0);
  expect((await fetch(`http://${HOST}:${port}/v1/observe?node=B`)).status).toBe(200);
  expect(proxied).toEqual([]);

  // 0.0.0.0 is not a loopback address, but even a direct request would stay on this machine.
  run("kv", "get", "x", "--url", `0.0.0.0:${port}`);
  await until("the proxy gets the request", () => proxied.find((url) => url.startsWith("http://0.0.0.0")));
});

test("every spelling of loopback is recognized, and no other host", () => {
  const own = [
    "LOCALHOST",
    "localhost.",
    "a.localhost",
    "127.8.0.2",
    "127.1",
    "[0::1]",
    "[::ffff:127.0.0.1]",
  ];
  const others = ["localhost.example", "notlocalhost", "127.0.0.1.example", "192.0.2.1", "[::ffff:7f:1]"];
  expect([...own, ...others].filter((host) => isLoopbackUrl(`https://${host}:8000/`))).toEqual(own);
});
