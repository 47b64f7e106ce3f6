import { existsSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { builtOnce } from "../../test/support/builds.ts";
import { CHECKOUT } from "../../test/support/process/sandbox.ts";
import { releasesFrom, unpackCommit, unpackRelease } from "../../test/system/compat/support/release.ts";
import { Child } from "../support/child.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { commitOf } from "../support/releases.ts";
import { markdownHead } from "../support/tables.ts";
import { isLoadable } from "../virtual/product.ts";
import type { Measurer } from "./measure-child.ts";
import type { Figures } from "./verdict.ts";
import { compare, HEAD, MAX_RATIO } from "./verdict.ts";

const USAGE = `npm run bench -- regressions [--with RELEASE] [--of COMMIT] [--only TEXT]

Runs ordinary programs on this checkout and on the latest release, in virtual time, and exits with code 1 if any count is more
than ${MAX_RATIO} times worse here. CPU time is shown, but does not affect the exit code.

--with  compares with another release (0.10 or later), commit or checkout
--of    measures a release, commit or checkout instead of this checkout
--only  runs the programs whose name contains TEXT, such as "batches" or "follower, 70 ms"`;

const RELEASES = releasesFrom("0.10");

const flags = readFlags(USAGE, { with: RELEASES.at(-1) as string, of: "", only: "" });

// V8 counts calls less precisely in functions that come from the compile cache.
process.env.NODE_DISABLE_COMPILE_CACHE = "1";

/** Returns a folder with the sources of a release, a checkout or a commit. */
function rootOf(source: string): string {
  const release = RELEASES.find((name) => name === source);
  if (release !== undefined) return unpackRelease(release).folder;
  if (existsSync(join(source, "shared/node/node.ts"))) return source;
  const commit =
    commitOf(source) ??
    refuse(`"${source}" is not a release since ${RELEASES[0]}, a commit or a checkout`, USAGE);
  return builtOnce(commit, (folder) => unpackCommit(commit, folder));
}

/** Starts two processes for one version: one for the counts, and one for the CPU time. */
async function open(source: string): Promise<{ names: string[]; measure(name: string): Promise<Figures> }> {
  // V8 reports the real paths of the files whose calls it counts.
  const root = realpathSync(rootOf(source));
  if (!isLoadable(root))
    refuse(`"${source}" is too old: the programs need release ${RELEASES[0]} or later`, USAGE);
  const counter = new Child<Measurer>("regressions/measure-child.ts");
  const timer = new Child<Measurer>("regressions/measure-child.ts");
  await timer.call("load", root, false);
  return {
    names: await counter.call("load", root, true),
    async measure(name) {
      const counts = await counter.call("measure", name);
      return { ...counts, cpuMs: (await timer.call("measure", name)).cpuMs };
    },
  };
}

const [base, own] = await Promise.all([open(flags.with), open(flags.of || CHECKOUT)]);
const names = own.names.filter(
  (name) => base.names.includes(name) && name.toLowerCase().includes(flags.only.toLowerCase()),
);
if (names.length === 0) refuse(`no program's name contains "${flags.only}"`, USAGE);

console.log(`${flags.with} → ${flags.of || "this checkout"}\n\n${markdownHead(HEAD)}`);
let worse = 0;
for (const name of names) {
  const { row, isWorse } = compare(name, ...(await Promise.all([base.measure(name), own.measure(name)])));
  console.log(row);
  if (isWorse) worse++;
}
console.log(`\n${worse} of ${names.length} programs are more than ${MAX_RATIO} times worse.`);
process.exitCode = worse === 0 ? 0 : 1;
