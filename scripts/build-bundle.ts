import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "rolldown";
import { rolldown } from "rolldown";
import { createSync, WriteEntry } from "tar";
import { licencesOf } from "./licences.ts";
import { plainMembers } from "./plain-members.ts";

/** Builds the bundle for EC2 instances (cli/ec2/bundle). The build is reproducible. */

const ROOT = join(import.meta.dirname, "..");
const SOURCES = join(ROOT, "cli/ec2/bundle");
/** The files that the bundle contains in addition to the program and the licences, with their modes. */
const FILES: readonly (readonly [name: string, mode: number])[] = [
  ["backup", 0o755],
  ["fetch", 0o755],
  ["fetch-secret", 0o755],
  ["install.sh", 0o755],
  ["raft-lite", 0o755],
  ["raft-lite-backup.service", 0o644],
  ["raft-lite-backup.timer", 0o644],
  ["raft-lite.service", 0o644],
];

/** A fixed modification time keeps the build reproducible. It is not 1970, because GNU tar warns about that date. */
const MODIFIED = new Date("2000-01-01T00:00:00Z");

/** Leaves the program out of the file of entry.ts. */
const mainApart: Plugin = {
  name: "main-apart",
  resolveId: {
    filter: { id: /^\.\/main\.ts$/ },
    handler: () => ({ id: "./main.mjs", external: "absolute" }),
  },
};

/** Resolves with the bytes of a .tar.gz. Throws when a dependency in it has no licence file. */
export async function buildBundle(): Promise<Uint8Array> {
  const [first, { code, modules }] = await Promise.all([bundleProgram("entry.ts"), bundleProgram("main.ts")]);
  const entry = (path: string, body: string | Uint8Array, mode = 0o644) =>
    new WriteEntry({ path, mode, mtime: MODIFIED }, body);
  const entries = [
    entry("LICENSE", readFileSync(join(ROOT, "LICENSE"))),
    entry("THIRD-PARTY-LICENSES", licencesOf(modules)),
    entry("raft-lite.mjs", first.code),
    entry("main.mjs", code),
    ...FILES.map(([name, mode]) => entry(name, readFileSync(join(SOURCES, name)), mode)),
  ].sort((a, b) => (a.path < b.path ? -1 : 1));
  // `portable` keeps the operating system out of the gzip header.
  return Buffer.concat([...createSync({ portable: true, gzip: { level: 9 } }, entries)]);
}

async function bundleProgram(
  file: string,
): Promise<{ readonly code: string; readonly modules: readonly string[] }> {
  const build = await rolldown({
    input: join(SOURCES, file),
    cwd: ROOT,
    platform: "node",
    plugins: [mainApart, plainMembers],
    // Omit the comment that names each module's file. Stack traces have the functions' names.
    experimental: { attachDebugInfo: "none" },
    // On a busy machine, rolldown would warn of slow plugins.
    checks: { bundlerTimings: false },
    onLog(level, log) {
      if (level === "warn") throw new Error(log.message);
    },
  });
  try {
    const { output } = await build.generate({ format: "esm", codeSplitting: false, comments: false });
    const [program, ...more] = output;
    if (more.length > 0) throw new Error(`more than one file: ${more.map(({ fileName }) => fileName)}`);
    return { code: program.code, modules: program.moduleIds };
  } finally {
    await build.close();
  }
}
