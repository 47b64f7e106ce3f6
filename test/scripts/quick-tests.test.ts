import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { CHECKOUT, test } from "../support/process/sandbox-test.ts";

test("`npm test` has two workers with bounded heaps on a machine with 64 cores", { tags: "long" }, () => {
  const program = `
    require("node:os").availableParallelism = () => 64;
    require("node:module").syncBuiltinESMExports();
    process.argv.push(...require("./package.json").scripts.test.split(" "));
    import("./vitest.config.ts").then(({ default: config }) =>
      console.log(JSON.stringify(config.test.projects.map(({ test }) => test))));`;
  const output = execFileSync(process.execPath, ["-e", program], { cwd: CHECKOUT, encoding: "utf8" });
  const execArgv = expect.arrayContaining([expect.stringMatching(/^--max-old-space-size=/)]);
  for (const name of ["unit", "mocking"])
    expect(JSON.parse(output)).toContainEqual(expect.objectContaining({ name, maxWorkers: 2, execArgv }));
});

test.runIf(process.platform === "linux" && process.getuid?.() === 0)(
  "`.ci/as-stranger` runs a command without root in a bare copy of a private checkout, and returns its exit code",
  { tags: "long" },
  ({ sandbox }) => {
    const checkout = sandbox.folder("checkout");
    const file = join(checkout, "file");
    cpSync(join(CHECKOUT, ".ci"), join(checkout, ".ci"), { recursive: true });
    mkdirSync(join(checkout, ".git"));
    writeFileSync(file, "original", { mode: 0o600 });
    const program = `
      fs.writeFileSync("file", "changed");
      process.exitCode = 7;
      JSON.stringify({
        ...new Intl.DateTimeFormat().resolvedOptions(),
        uid: process.getuid(),
        home: os.homedir(),
        files: fs.readdirSync("."),
        programs: fs.readdirSync(process.env.PATH),
        isTemporaryLinked: fs.realpathSync(os.tmpdir()) !== os.tmpdir(),
      })`;
    const { status, stdout, stderr } = spawnSync(join(checkout, ".ci/as-stranger"), ["node", "-p", program], {
      encoding: "utf8",
    });
    expect(status, stderr).toBe(7);
    const seen = JSON.parse(stdout);
    expect(seen).toMatchObject({
      locale: expect.stringMatching(/^tr/),
      timeZone: "Pacific/Chatham",
      uid: 65534,
      files: [".ci", "file"],
      programs: ["node", "npm", "sh"],
      isTemporaryLinked: true,
    });
    expect([readFileSync(file, "utf8"), statSync(file).uid]).toEqual(["original", 0]);
    expect(existsSync(seen.home)).toBe(false);
  },
);
