import { spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { join } from "node:path";
import { builtOnce } from "../../support/builds.ts";
import { CHECKOUT } from "../../support/process/sandbox.ts";

/** Returns the path of the archive that `npm pack` makes of the checkout. All tests of a run share it. */
export function packedTarball(): string {
  const folder = builtOnce("package", (destination) => {
    const words = ["pack", "--ignore-scripts=false", "--pack-destination", destination];
    const { status, error, stdout, stderr } = spawnSync("npm", words, { cwd: CHECKOUT, encoding: "utf8" });
    if (status !== 0) throw new Error(`npm pack failed:\n${error?.message ?? stdout + stderr}`);
  });
  return join(folder, globSync("*.tgz", { cwd: folder })[0]!);
}
