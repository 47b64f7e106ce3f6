import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect } from "vitest";
import type { Sandbox } from "./process/sandbox-test.ts";
import { NODE, test } from "./process/sandbox-test.ts";

const SOURCE = join(import.meta.dirname, "builds.ts");

/** Calls `builtOnce` in a new process, with `body` as the build. Resolves with the folder, or with "" if the process failed. */
async function build(sandbox: Sandbox, directory: string, body: string, source = SOURCE): Promise<string> {
  const program = `import { appendFileSync } from "node:fs";
    import { builtOnce } from ${JSON.stringify(pathToFileURL(source).href)};
    const folder = builtOnce("thing", (folder) => {
      const write = (name) => appendFileSync(folder + "/" + name, "x");
      ${body}
    });
    appendFileSync(process.argv[1], folder);`;
  const result = join(sandbox.directory, crypto.randomUUID());
  const env = { ...process.env, TEST_BUILDS: directory };
  await sandbox.run("builder", NODE, ["--input-type=module", "-e", program, result], { env }).ended();
  return existsSync(result) ? readFileSync(result, "utf8") : "";
}

test("vitest's workers inherit the run's directory", () => {
  expect(existsSync(process.env.TEST_BUILDS ?? "")).toBe(true);
});

describe("what a run builds once", { tags: "long" }, () => {
  test("processes that need a build at the same time make it once", async ({ sandbox }) => {
    const count = join(sandbox.directory, "count");
    const slow = `appendFileSync(${JSON.stringify(count)}, "x");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
      write("whole");`;
    const directory = sandbox.folder("builds");
    const folders = await Promise.all([1, 2, 3].map(() => build(sandbox, directory, slow)));
    expect(readFileSync(count, "utf8")).toBe("x");
    for (const folder of folders) expect(readdirSync(folder)).toEqual(["whole"]);
  });

  test.for(["throw new Error()", 'process.kill(process.pid, "SIGKILL")'])(
    "a build that ends by `%s` is made again in an empty folder",
    async (end, { sandbox }) => {
      const directory = sandbox.folder("builds");
      expect(await build(sandbox, directory, `write("half"); ${end}`)).toBe("");
      expect(readdirSync(await build(sandbox, directory, 'write("whole")'))).toEqual(["whole"]);
    },
  );

  test("a copy of the checkout does not get the original's build", async ({ sandbox }) => {
    const [directory, copy] = [sandbox.folder("builds"), join(sandbox.directory, "builds.mts")];
    cpSync(SOURCE, copy);
    expect(readdirSync(await build(sandbox, directory, 'write("original")'))).toEqual(["original"]);
    expect(readdirSync(await build(sandbox, directory, 'write("copy")', copy))).toEqual(["copy"]);
  });

  test("a run leaves no build for a later one", async ({ sandbox }) => {
    const folder = await build(sandbox, "", 'write("whole")');
    expect(folder).toMatch(/thing$/);
    expect(existsSync(folder)).toBe(false);
  });
});
