// Preloaded into Node under Wine, whose taskkill has no /t. Makes `taskkill /pid PID /t /f` kill the descendants too.
const childProcess = require("node:child_process");
const { closeSync, openSync, readFileSync } = require("node:fs");

const { spawn, spawnSync } = childProcess;

/**
 * Returns `root` and its descendants. An orphan keeps its parent's id even after that id is reused, so a child must be younger
 * than its parent. Wine reports no creation times, but lists the oldest first.
 */
function treeOf(root) {
  // Use a file, because the desktop's process may inherit a pipe and never close it.
  const file = `C:/processes-${process.pid}.txt`;
  const output = openSync(file, "w");
  spawnSync("wmic", ["process", "get", "ParentProcessId,ProcessId"], { stdio: ["ignore", output, "ignore"] });
  closeSync(output);
  const tree = [];
  // The output may be UTF-16.
  const listing = readFileSync(file, "latin1").replaceAll("\0", "");
  for (const [, parent, pid] of listing.matchAll(/^(\d+) +(\d+)/gm))
    if (pid === root || tree.includes(parent)) tree.push(pid);
  return tree;
}

childProcess.spawn = (program, args, ...rest) => {
  if (program !== "taskkill" || !args.includes("/t")) return spawn(program, args, ...rest);
  for (const pid of treeOf(args[args.indexOf("/pid") + 1])) {
    try {
      process.kill(Number(pid));
    } catch {
      // The process has already exited.
    }
  }
  return spawn(program, args, ...rest);
};
require("node:module").syncBuiltinESMExports();
