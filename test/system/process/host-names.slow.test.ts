import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect } from "vitest";
import { hasTool } from "../../support/process/find-tool.ts";
import { hasPrivateNetworks, privateShell } from "../../support/process/private-network.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";

/**
 * Tests real clients that reach a node under a host name. Node's `fetch` sends such a name the same headers as a page does
 * after DNS rebinding, so it also shows which names a page could read under.
 */

const TOKEN = "token".repeat(6);
const SECRET = "secret".repeat(5);
const PRIVATE = ["raft-lite", "raft.internal", "raft.prod.svc", "raft.prod.svc.cluster.local"];
const PUBLIC = ["raft.example.com", "raft.internal.example.com", "raft.local", "example.notsvc"];
const source = (path: string) => JSON.stringify(pathToFileURL(join(CHECKOUT, path)).href);

/** Starts a node in a network of its own, where all the names lead to it. */
async function start(sandbox: Sandbox, flags: string, command = "node --id A") {
  const write = (name: string, text: string) =>
    writeFileSync(join(sandbox.directory, name), text, { mode: 0o600 });
  write("hosts", `127.0.0.1 localhost ${[...PRIVATE, ...PUBLIC].join(" ")}\n`);
  write("token", TOKEN);
  write("secret", SECRET);
  const shell = await privateShell(sandbox);
  await shell(`RAFT_CHAOS=1 npx raft-lite ${command} --port 8000 ${flags}`).line(/Became Leader/);
  const run = async (script: string): Promise<string> => {
    write("script.sh", script);
    const running = shell("unshare --mount sh -ec 'mount --bind hosts /etc/hosts; . ./script.sh'");
    expect((await running.ended()).code).toBe(0);
    return running.stdout;
  };
  const program = (text: string): Promise<string> => {
    write("program.mjs", text);
    return run("node program.mjs");
  };
  /** The names under which `fetch` passes the check against DNS rebinding. */
  const passing = async (path: string, credential?: string): Promise<string[]> => {
    const headers = credential === undefined ? {} : { authorization: `Bearer ${credential}` };
    const lines = await program(`
      for (const name of ${JSON.stringify([...PRIVATE, ...PUBLIC])}) {
        const reply = await fetch("http://" + name + ":8000${path}", ${JSON.stringify({ headers })});
        if (!(await reply.text()).includes('"cross-site"')) console.log(name);
      }`);
    return lines.split("\n").slice(0, -1);
  };
  return { run, program, passing };
}

describe.skipIf(!hasPrivateNetworks || !hasTool("mount", ["--version"]) || !hasTool("curl", ["--version"]))(
  "under a host name",
  () => {
    const ALL = [...PRIVATE, ...PUBLIC];

    test("every client with a token is served", async ({ sandbox }) => {
      const { run, program, passing } = await start(sandbox, "--token-file token --secret-file secret");
      const url = "http://raft.example.com:8000";
      const values = await program(`
      import * as portable from ${source("exports/client.ts")};
      import * as ofNode from ${source("exports/client-node.ts")};
      const options = { nodes: ["${url}"], token: "${TOKEN}" };
      for (const client of [portable.createClient(options), ofNode.createClient(options), ofNode.createClient({ ...options, fetch })]) {
        await client.put("x", "5");
        console.log((await client.get("x")).text());
      }`);
      expect(values).toBe("5\n5\n5\n");
      expect(await run(`npx raft-lite kv get x --url ${url} --token-file token`)).toMatch(/^5/);
      expect(await run(`curl -qfs --noproxy '*' --oauth2-bearer ${TOKEN} '${url}/v1/kv/x?raw'`)).toBe("5");
      expect(await passing("/status", TOKEN)).toEqual(ALL);
      expect(await passing("/status", SECRET)).toEqual(ALL);
      expect(await passing("/status", "wrong")).toEqual(PRIVATE);
    });

    test("an open node accepts private names, and no token", async ({ sandbox }) => {
      const { passing } = await start(sandbox, "--host 0.0.0.0");
      expect(await passing("/status")).toEqual(PRIVATE);
      expect(await passing("/status", TOKEN)).toEqual(PRIVATE);
    });

    test("the port of a stopped node follows the same rules", async ({ sandbox }) => {
      const { run, passing } = await start(sandbox, "--host 0.0.0.0", "start --nodes 1");
      await run("npx raft-lite chaos stop A");
      await run(
        "curl -qs --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors http://localhost:8000/ui",
      );
      expect(await passing("/status")).toEqual(PRIVATE);
      expect(await passing("/health")).toEqual(ALL);
    });

    test.for([
      ["a protected node", "--secret-file secret"],
      ["a node on loopback", "--host 127.0.0.1 --token-file token --secret-file secret"],
    ])("%s accepts only a credential and its probes", async ([, flags], { sandbox }) => {
      const { passing } = await start(sandbox, flags!);
      expect(await passing("/status")).toEqual([]);
      expect(await passing("/metrics")).toEqual([]);
      expect(await passing("/status", SECRET)).toEqual(ALL);
      expect(await passing("/health")).toEqual(ALL);
      expect(await passing("/livez")).toEqual(ALL);
    });
  },
);
