import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

const SYSTEM_MODULE = /^node:(child_process|dgram|dns|fs|http|http2|https|net|tls)\b/;
const IMPORT = /^(?:import (?!type )[^"\n]*|export .* from |\} from )"([^"]+)";$/gm;

/**
 * Returns the test files below `folder` that touch files, sockets or processes: those that import a module of Node for
 * that, directly or through other test code, and all tests of the Node host.
 */
export function platformTests(folder: string): string[] {
  return globSync("**/*.test.ts", { cwd: folder })
    .filter((file) => file.startsWith("ec2-node/") || importsSystemModule(join(folder, file), folder))
    .sort();
}

function importsSystemModule(entry: string, folder: string): boolean {
  const files = new Set([entry]);
  for (const file of files) {
    for (const [, name] of readFileSync(file, "utf8").matchAll(IMPORT)) {
      if (SYSTEM_MODULE.test(name!)) return true;
      const path = join(dirname(file), name!);
      if (path.startsWith(folder) && path.endsWith(".ts") && existsSync(path)) files.add(path);
    }
  }
  return false;
}
