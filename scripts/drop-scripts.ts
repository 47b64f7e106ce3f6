import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createSync, extractSync } from "tar";

/**
 * npm's `postpack`: removes `scripts` from the manifest in the archive. The package does not contain them, and npm 11 warns
 * of `prepare` when it installs an archive. The checkout needs `prepare` for an install from a git URL or a folder.
 * This edits the archive and not package.json, which a failed `npm pack` would leave changed.
 */

const { INIT_CWD = ".", npm_config_dry_run, npm_config_pack_destination = "." } = process.env;
const { name, version } = JSON.parse(readFileSync("package.json", "utf8"));
const file = resolve(INIT_CWD, npm_config_pack_destination, `${name}-${version}.tgz`);
// `npm publish` and a dry run write no archive.
if (existsSync(file) && npm_config_dry_run !== "true") {
  const cwd = mkdtempSync(join(tmpdir(), "raft-lite-pack-"));
  try {
    const paths: string[] = [];
    let mtime: Date | undefined;
    extractSync({
      file,
      cwd,
      onEntry: (entry) => {
        paths.push(entry.path);
        mtime = entry.mtime;
      },
    });
    const manifestPath = join(cwd, "package/package.json");
    const { scripts: _, ...manifest } = JSON.parse(readFileSync(manifestPath, "utf8"));
    writeFileSync(manifestPath, `${JSON.stringify(manifest, null, 2)}\n`);
    createSync({ file, cwd, portable: true, gzip: { level: 9 }, mtime: mtime! }, paths);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
