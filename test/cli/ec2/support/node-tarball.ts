import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { builtOnce } from "../../../support/builds.ts";
import { NODE } from "../../../support/process/sandbox.ts";

const NPM = "lib/node_modules/npm";

/** Returns this Node and its npm as a tarball in the official layout. */
export function nodeTarball(): Uint8Array {
  const name = `node-${process.version}-linux-${process.arch}`;
  const built = builtOnce("node-tarball", (cwd) => {
    cpSync(NODE, join(cwd, name, "bin/node"));
    cpSync(join(NODE, "../..", NPM), join(cwd, name, NPM), { recursive: true });
    symlinkSync(`../${NPM}/bin/npm-cli.js`, join(cwd, name, "bin/npm"));
    execFileSync("tar", ["-I", "gzip -1", "-cf", "node.tar.gz", name], { cwd });
  });
  return readFileSync(join(built, "node.tar.gz"));
}
