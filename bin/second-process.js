// Runs the launcher again in a child process, if the Node that started it cannot run Raft Lite. A checkout then uses the Node
// that `npm ci` installed, and the package uses the same Node with a flag. The caller knows only the parent's id, so the two
// processes must be signalled, stopped and killed together.
import { spawn } from "node:child_process";
import { closeSync, existsSync } from "node:fs";
import { constants } from "node:os";
import { dirname, join } from "node:path";
import { isatty } from "node:tty";
import { fileURLToPath } from "node:url";
import { dieBy, processStatus, SAME_SIGNAL_MS } from "./signals.js";

const LAUNCHER = fileURLToPath(new URL("raft-lite.js", import.meta.url));

/** The signals that the command handles. `lock` passes three more on to the program that it runs. */
const FORWARDED = [
  ...["SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK"],
  ...(process.argv[2] === "lock" ? ["SIGQUIT", "SIGUSR1", "SIGUSR2"] : []),
].filter((signal) => signal in constants.signals);

/** This Node with its SQLite, which is behind a flag before 22.13. */
export function withSqlite() {
  const flag = "--experimental-sqlite";
  return process.allowedNodeEnvironmentFlags.has(flag)
    ? [process.execPath, flag, ...process.execArgv]
    : undefined;
}

/** The Node of scripts/pinned-node, in this checkout or wherever the dependencies were hoisted to. */
export function findPinnedNode() {
  const { platform, arch } = process;
  // On Windows .bin holds a batch file, which only cmd.exe can run. After `npm ci --ignore-scripts`, npm 10 leaves no link.
  const names =
    platform === "win32"
      ? [`node-win-${arch}/bin/node.exe`]
      : [".bin/node", `node-${platform}-${arch}/bin/node`, `node-bin-${platform}-${arch}/bin/node`];
  let directory = dirname(dirname(LAUNCHER));
  for (;;) {
    const found = names.map((name) => join(directory, "node_modules", name)).find(existsSync);
    if (found !== undefined) return [found];
    const parent = dirname(directory);
    if (parent === directory) return undefined;
    directory = parent;
  }
}

/**
 * The parent's side: starts the child, forwards signals to it, and exits as it does.
 * @param {readonly string[]} command The Node and its options.
 * @param {NodeJS.ProcessEnv} env
 */
export function runChild([node, ...options], env) {
  const terminals = process.platform === "win32" ? [] : [0, 1, 2].filter(isatty);
  const child = spawn(node, [...options, LAUNCHER, ...process.argv.slice(2)], {
    stdio: ["inherit", "inherit", "inherit", "ipc"],
    env,
  });
  for (const signal of FORWARDED) {
    process.on(signal, () => child.connected && child.send(signal, () => {}));
  }
  process.on("SIGCONT", () => {
    child.kill("SIGCONT");
    // Once more, for a child that was just about to stop itself.
    setTimeout(() => child.kill("SIGCONT"), 100);
  });
  child.on("error", (error) => {
    console.error(`raft-lite could not start ${node}: ${error.message}`);
    process.exitCode = 1;
  });
  // Node 20 aborts at its exit when it cannot reset a terminal that has hung up.
  process.on("exit", () => {
    for (const fd of terminals) closeSync(fd);
  });
  child.on("exit", (code, signal) => (signal === null ? process.exit(code) : dieBy(signal)));
}

/**
 * The child's side: it is killed, signalled and stopped together with the parent.
 * @param {number} parent
 */
export function followParent(parent) {
  // Killed: die the same way, at once and with nothing tidied up, or the node would outlive its own kill -9.
  const die = () => process.kill(process.pid, "SIGKILL");
  if (!process.connected) die();
  process.on("disconnect", die);

  // Signalled: a terminal sends its signals to the whole group, so that this process may have it already. Each signal that
  // comes here cancels one copy from the parent. A listener of ours must not keep a signal from ending a process that has
  // no other listener.
  for (const signal of FORWARDED) {
    /** @type {number[]} */
    let receivedAt = [];
    let isCopy = false;
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) dieBy(signal);
      if (!isCopy) receivedAt.push(performance.now());
    });
    const takeCopy = () => {
      receivedAt = receivedAt.filter((at) => performance.now() - at <= SAME_SIGNAL_MS);
      if (receivedAt.shift() !== undefined) return;
      // Not by process.kill, which on Windows ends the process without asking its listeners.
      isCopy = true;
      process.emit(signal, signal, constants.signals[signal]);
      isCopy = false;
    };
    // Two deliveries of one key press arrive in any order: let the direct one go first.
    process.on("message", (message) => message === signal && setTimeout(takeCopy, 50));
  }

  // Stopped (SIGSTOP cannot be listened to): stop too. The parent's SIGCONT goes on to here.
  if (process.platform === "linux") {
    setInterval(() => {
      if (processStatus(parent)?.state === "T") process.kill(process.pid, "SIGSTOP");
    }, 20).unref();
  }

  // None of this is a reason to keep running.
  process.channel.unref();
}
