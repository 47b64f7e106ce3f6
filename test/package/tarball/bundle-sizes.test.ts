import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Project } from "./project.ts";

const NODE = ["replica", "peers", "membership", "health", "node"];

/** Tests what the installed package adds to a user's bundle. The CI gate runs this file early, so keep it quick. */

let project: Project;

beforeAll(() => {
  project = new Project();
}, 300_000);

afterAll(() => project?.dispose());

describe("platform-neutral bundles", () => {
  /** Returns the bundle's size, minified and compressed, and the package's files that have code in it. */
  async function bundle(code: string) {
    const missing: string[] = [];
    const build = await rolldown({
      input: project.write("bundled.js", code),
      platform: "neutral",
      onLog: (_level, { message }) => missing.push(message),
    });
    const { output } = await build.generate({ format: "esm", minify: true });
    expect(missing).toEqual([]);
    expect(output).toHaveLength(1);
    const [{ imports, modules, code: bundled }] = output;
    expect(imports).toEqual([]);
    const files = Object.entries(modules)
      .filter(([, { renderedLength }]) => renderedLength > 0)
      .flatMap(([path]) => path.replaceAll("\\", "/").split("/raft-lite/dist/")[1] ?? []);
    return { bytes: bundled.length, packed: gzipSync(bundled).length, files };
  }

  // Each limit is 10 % above the size at the start of the release. It catches accidents: do not raise it to make a change fit.
  test.each([
    ["createClient", "raft-lite/client", 37_300],
    ["Raft", "raft-lite/core", 14_900],
    ["defineStateMachine", "raft-lite", 8_500],
    ["createHandler", "raft-lite/http", 42_000],
    ["RaftNode", "raft-lite/node", 134_000],
    ["createRaftObject", "raft-lite/worker", 232_200],
  ])(
    "a bundle of %s from %s has no external imports and stays within its size limit",
    async (name, entry, limit) => {
      const { bytes, packed } = await bundle(`export { ${name} } from "${entry}";`);
      console.log(`${entry}: ${name} takes ${bytes} bytes minified, ${packed} packed`);
      expect(packed).toBeLessThan(limit);
    },
  );

  test.each([
    [
      "createClient",
      "raft-lite/client",
      ["raft", "storage", "store", ...NODE, "programs", "http", "client/object"],
    ],
    ["connect", "raft-lite/client", ["raft", "storage", "store", ...NODE, "programs", "http"]],
    ["Raft", "raft-lite/core", ["storage", "store", ...NODE, "programs", "http", "client"]],
    [
      "defineStateMachine",
      "raft-lite",
      ["store", "replica/loop", "peers", "membership", "health", "programs/objects", "http", "client"],
    ],
    ["createHandler", "raft-lite/http", ["replica/loop", "store/tables", "recording", "client"]],
    ["RaftNode", "raft-lite/node", ["store", "programs", "recording", "http", "client"]],
    ["createRaftObject", "raft-lite/worker", ["recording", "groups", "client"]],
  ])("a bundle of %s from %s has no code from these paths in shared: %j", async (name, entry, folders) => {
    const { files } = await bundle(`export { ${name} } from "${entry}";`);
    const forbidden = ["ec2-node/", "cli/", "sim/", ...folders.map((folder) => `shared/${folder}`)];
    // A Durable Object needs these two modules even if it is not a member of a group.
    const allowed = ["shared/groups/platform-error.js", "shared/groups/reload.js"];
    const checked = files.filter((file) => !allowed.includes(file));
    expect(checked).not.toEqual([]);
    expect(checked.filter((file) => forbidden.some((folder) => file.startsWith(folder)))).toEqual([]);
  });
});
