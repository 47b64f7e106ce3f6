import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../../support/process/sandbox.ts";
import type { Wine } from "./wine.ts";
import { DOWNLOADS, fetchPackage, onDriveZ, WITH_TASKKILL } from "./wine.ts";

/** The native packages that Vitest, its configuration and the quick tests load. `npm ci` installs only those for Linux. */
const NATIVE_PACKAGES = [
  "@cloudflare/workerd-windows-64",
  "@esbuild/win32-x64",
  "@oxc-parser/binding-win32-x64-msvc",
  "@rolldown/binding-win32-x64-msvc",
];

/** Wine 8 rejects the socket options of TCP keep-alive. */
const WITHOUT_KEEP_ALIVE = 'process.binding("tcp_wrap").TCP.prototype.setKeepAlive = () => 0;\n';

/** Adds what Vitest needs to an installation of Wine, and returns the variables to run it with. */
export function prepareForVitest(wine: Wine): NodeJS.ProcessEnv {
  addProcessPrng(join(wine.driveC, "windows/system32"));
  // On Windows, TEMP has a short name if the user's name is long. Wine does not inherit this variable.
  const setTemp = `process.env.TEMP = ${JSON.stringify(wine.shortNamedFolder("temporary files"))};\n`;
  writeFileSync(join(wine.driveC, "preload.cjs"), WITHOUT_KEEP_ALIVE + setTemp);
  return {
    NODE_OPTIONS: `${WITH_TASKKILL} --require C:/preload.cjs`,
    NODE_PATH: fetchNativePackages().map(onDriveZ).join(";"),
    TEST_WINE: "1",
    // Tests that cannot apply to Windows skip themselves, and the builds of the outer run are for Linux.
    TEST_SKIPS: undefined,
    TEST_BUILDS: undefined,
  };
}

/** Returns a search path for each package. Its version comes from the lockfile. */
function fetchNativePackages(): string[] {
  const { packages } = JSON.parse(readFileSync(join(CHECKOUT, "package-lock.json"), "utf8"));
  return NATIVE_PACKAGES.map((name) => {
    const spec = `${name}@${packages[`node_modules/${name}`].version}`;
    fetchPackage(spec, join(DOWNLOADS, spec, name));
    return join(DOWNLOADS, spec);
  });
}

/** Rust and Go programs call ProcessPrng, which Wine 8 lacks. This links a DLL that forwards it to RtlGenRandom. */
function addProcessPrng(cwd: string): void {
  writeFileSync(join(cwd, "prng.def"), "EXPORTS\nProcessPrng = advapi32.SystemFunction036\n");
  execFileSync("ld", ["-m", "i386pep", "--shared", "-o", "bcryptprimitives.dll", "prng.def"], { cwd });
}
