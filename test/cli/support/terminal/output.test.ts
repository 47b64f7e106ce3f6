import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

const OUTPUT = new URL("../../../../cli/support/terminal/output.ts", import.meta.url).href;

test("the error for a missing dependency names the package and the install command", () => {
  // In a process of its own, because vitest would resolve the import itself.
  const program = `import("@absent/library").catch((await import("${OUTPUT}")).printError)`;
  const { stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", program], {
    encoding: "utf8",
  });
  expect(stderr).toContain(
    "raft-lite: @absent/library is not installed; run npm ci --include=dev in the checkout (NODE_ENV=production and omit=dev make npm skip it)\n",
  );
});
