import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, sep } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { claimClusterDirectory } from "../../../cli/start/cluster-directory.ts";
import { awaitFreePlace } from "../../../cli/start/free-place.ts";
import type { StartLine } from "../../../cli/start/start-line.ts";
import type { StartFlags } from "../../../cli/start/start-options.ts";
import { readStartOptions } from "../../../cli/start/start-options.ts";
import { quoted } from "../../../cli/support/terminal/shell-text.ts";
import { makeDirectory } from "../../../ec2-node/disk/make-directory.ts";
import { parsePeers } from "../../../ec2-node/options/peers.ts";
import { isUsageError } from "../../../shared/config/usage-error.ts";
import { IS_WINDOWS } from "../../support/machine.ts";

const temporary = mkdtempSync(join(tmpdir(), "raft-lite-start-"));
afterAll(() => rmSync(temporary, { recursive: true }));

const flags: StartFlags = { nodes: "3", port: "8000", dataDir: ".raft-lite", host: "127.0.0.1" };

const line: StartLine = (changes) => ["start", ...Object.entries(changes).flat()].join(" ");

describe("`start`", () => {
  test("`start` runs nodes A, B and C, each with the other two as peers", () => {
    const { nodes } = readStartOptions(flags);
    expect(nodes.map(({ id, port, url }) => [id, port, url])).toEqual([
      ["A", 8000, "http://127.0.0.1:8000"],
      ["B", 8001, "http://127.0.0.1:8001"],
      ["C", 8002, "http://127.0.0.1:8002"],
    ]);
    expect(nodes[1]?.args.join(" ")).toBe(
      `node --id B --port 8001 --host 127.0.0.1 --peers A=http://127.0.0.1:8000,C=http://127.0.0.1:8002 --data-dir .raft-lite${sep}B`,
    );
  });

  test("`start` gives each node its own trace directory", () => {
    const traces = (trace?: string) =>
      readStartOptions({ ...flags, ...(trace !== undefined && { trace }) }).nodes.map(
        ({ args }) => args.join(" ").match(/--trace (\S+)/)?.[1],
      );
    expect(traces()).toEqual([undefined, undefined, undefined]);
    expect(traces("t")).toEqual(["A", "B", "C"].map((id) => `t${sep}${id}`));
    expect(traces("off")).toEqual(["off", "off", "off"]);
  });

  test("`start` passes --allow-origin and --host-name to every node", () => {
    const more = { allowOrigin: ["https://a.example", "https://b.example"], hostName: ["raft.lan"] };
    for (const { args } of readStartOptions({ ...flags, ...more }).nodes) {
      expect(args.join(" ")).toContain(
        "--allow-origin https://a.example,https://b.example --host-name raft.lan",
      );
    }
  });

  test("`start` gives each node all other nodes as its peers", () => {
    for (const nodes of ["1", "2", "5", "9"]) {
      const cluster = readStartOptions({ ...flags, nodes, host: "::1" }).nodes;
      for (const node of cluster) {
        const list = node.args[node.args.indexOf("--peers") + 1] ?? "";
        const peers = cluster.length === 1 ? [] : parsePeers([list]);
        expect(peers.map(({ id }) => id)).toEqual(cluster.map(({ id }) => id).filter((id) => id !== node.id));
      }
    }
  });

  test.each<[string, Partial<StartFlags>]>([
    ["--nodes", { nodes: "0" }],
    ["--nodes", { nodes: "10" }],
    ["--nodes", { nodes: "three" }],
    ["--port", { port: "0" }],
    ["--allow-origin", { allowOrigin: ["a.example"] }],
    ["--host-name", { hostName: ["raft.lan:8000"] }],
    ["--port", { port: "65534" }],
    ["--data-dir", { dataDir: "" }],
    ["--trace", { trace: "" }],
    ["--host", { host: "h:1" }],
  ])("`start` rejects an invalid %s: %j", (flag, changes) => {
    try {
      readStartOptions({ ...flags, ...changes });
    } catch (error) {
      expect(isUsageError(error)).toBe(true);
      expect(String(error)).toContain(flag);
      return;
    }
    throw new Error("not refused");
  });
});

describe("the directory of a local cluster", () => {
  test("a cluster directory cannot be reused with a different number of nodes", () => {
    const directory = join(temporary, "three");
    claimClusterDirectory(directory, 3, line);
    claimClusterDirectory(directory, 3, line);
    expect(() => claimClusterDirectory(directory, 5, line)).toThrow(
      /contains a 3-node cluster, not a 5-node cluster; start it with `start --nodes 3`, .*(rm -r|rmdir)/,
    );
    expect(JSON.parse(readFileSync(join(directory, "cluster.json"), "utf8"))).toEqual({ nodes: 3 });
  });

  test("a cluster directory with a corrupt cluster.json is rejected", () => {
    const directory = join(temporary, "damaged");
    claimClusterDirectory(directory, 3, line);
    for (const text of ["", "{", "{}", "null", '{"nodes":"3"}']) {
      writeFileSync(join(directory, "cluster.json"), text);
      expect(() => claimClusterDirectory(directory, 3, line), text).toThrow(
        /does not contain a valid node count/,
      );
    }
  });

  test("an unusable cluster directory gives an error that names it", () => {
    const file = join(temporary, "file");
    writeFileSync(file, "");
    expect(() => claimClusterDirectory(file, 3, line)).toThrow(/cannot use .*file .*--data-dir/);
    expect(() => claimClusterDirectory(join(file, "below"), 3, line)).toThrow(/cannot use .*ENOTDIR/);
    if (process.platform === "linux") {
      expect(() => claimClusterDirectory("/proc/raft-lite/x", 3, line)).toThrow(/ENOENT/);
    }
  });

  test.skipIf(IS_WINDOWS || process.getuid?.() === 0)(
    "a cluster directory is refused to a user who may not write there",
    { tags: "long" },
    () => {
      const locked = mkdtempSync(join(temporary, "locked-"));
      chmodSync(locked, 0o500);
      expect(() => claimClusterDirectory(join(locked, "c"), 3, line)).toThrow(/EACCES/);
    },
  );
});

describe("a port in use", () => {
  const at = (port: number) =>
    readStartOptions({ ...flags, nodes: "1", port: String(port), dataDir: temporary });

  test("`start` waits for a port in use to become free", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await new Promise((resolve) => server.once("listening", resolve));
    const { port } = server.address() as AddressInfo;
    setTimeout(() => server.close(), 150);
    await awaitFreePlace(at(port), line);
    expect(server.listening).toBe(false);
  });

  test("`start` fails with the port number if the port stays in use", { tags: "long" }, async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await new Promise((resolve) => server.once("listening", resolve));
    const { port } = server.address() as AddressInfo;
    await expect(awaitFreePlace(at(port), line)).rejects.toThrow(`port ${port} is in use`);
    server.close();
  });
});

test.skipIf(IS_WINDOWS)("shell arguments are quoted only if they need quotes", () => {
  expect(["a/b", "--x=1", "", "a b", "it's", "$HOME"].map(quoted)).toEqual([
    "a/b",
    "--x=1",
    "''",
    "'a b'",
    "'it'\\''s'",
    "'$HOME'",
  ]);
});

test("`makeDirectory` creates missing parents and returns the first directory that it created", {
  tags: "long",
}, () => {
  const top = join(temporary, "top");
  expect(makeDirectory(join(top, "b", "c"))).toBe(top);
  expect(makeDirectory(join(top, "b", "d"))).toBe(join(top, "b", "d"));
  expect(makeDirectory(join(top, "b", "d"))).toBeUndefined();
  if (!IS_WINDOWS) expect(statSync(top).mode & 0o777).toBe(0o700);
});
