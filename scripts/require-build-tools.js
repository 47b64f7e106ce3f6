// Exits with a one-line error, instead of a stack trace, if this Node cannot run the sources or the devDependencies are
// missing. This file and those that import it are plain JavaScript, so that an older Node gets as far as the error.
import { nodeProblem } from "../bin/node-version.js";

const problem = nodeProblem(true);
if (problem !== null) {
  console.error(problem);
  process.exit(1);
}
try {
  for (const tool of ["preact", "rolldown", "typescript/package.json"]) import.meta.resolve(tool);
} catch {
  const isGlobal = process.env.npm_config_global === "true" || process.env.npm_config_location === "global";
  console.error(
    isGlobal
      ? "raft-lite cannot be built here, because a global install has no devDependencies: in a clone run " +
          "`npm ci --include=dev && npm pack --ignore-scripts=false`, then `npm install --global ./raft-lite-*.tgz`"
      : "raft-lite: the devDependencies are not installed: in the checkout, run npm ci --include=dev " +
          "(NODE_ENV=production and omit=dev make npm skip them)",
  );
  process.exit(1);
}
