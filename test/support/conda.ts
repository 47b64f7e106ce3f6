import { spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Installs a package of conda-forge below node_modules/.cache unless an earlier run did, and returns its directory. */
export function condaPackage(name: string, version: string): string {
  const prefix = join(import.meta.dirname, "../../node_modules/.cache/conda", `${name}-${version}`);
  const complete = join(prefix, "complete");
  if (existsSync(complete)) return prefix;
  const words = ["create", "-q", "-y", "-p", prefix, "-c", "conda-forge", `${name}==${version}`];
  const { status, error } = spawnSync("micromamba", words, { stdio: "inherit" });
  if (status !== 0) {
    const cause = error === undefined ? "see the lines above" : "put micromamba on the PATH";
    console.error(`${name} ${version} could not be installed from conda-forge: ${cause}`);
    process.exit(1);
  }
  writeFileSync(complete, "");
  return prefix;
}
