import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { blocksOf } from "../package/tarball/blocks-of.ts";

const [checkout, pack, project, copy, server] = blocksOf("docs/start/install.md", "sh");
const fromGit = /`(npm install [^`]*git\+)https:/.exec(readFileSync("docs/start/install.md", "utf8"))![1]!;

/** The shell blocks of the page "Install". A path replaces each placeholder. */
export const INSTALL = {
  checkout: (repository: string): string => checkout!.replace("REPOSITORY", `"${repository}"`),
  pack: pack!,
  project: (checkoutPath: string): string => project!.replace("CHECKOUT", `"${checkoutPath}"`),
  fromGit: (repository: string): string => fromGit + pathToFileURL(repository).href,
  /** The lines of `project` before it installs the package. */
  emptyProject: project!.replace(/^npm install.*/ms, ""),
  /** The server is this machine, and the user needs no `sudo`. */
  server: copy!.replace(/^scp (\S+) [\d.]+:/, "cp $1 ") + server!.replace("sudo ", ""),
};
