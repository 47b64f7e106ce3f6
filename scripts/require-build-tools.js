/**
 * Exits with a one-line error, instead of a build's stack trace, if the devDependencies are missing. npm installs none
 * in the clone from which it installs a git URL globally.
 */
try {
  for (const tool of ["preact", "rolldown", "typescript/package.json"]) import.meta.resolve(tool);
} catch {
  console.error(
    "raft-lite cannot be built here, because npm has not installed its devDependencies: " +
      "in a clone run `npm ci --include=dev && npm pack`, then `npm install --global ./raft-lite-*.tgz`",
  );
  process.exit(1);
}
