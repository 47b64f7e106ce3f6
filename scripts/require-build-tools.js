/**
 * Ends with one line where the devDependencies are missing, and a build would end with a stack trace. npm installs none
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
