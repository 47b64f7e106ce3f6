import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { holderOf } from "../../ec2-node/disk/data-directory.ts";
import { lockDirectory } from "../../ec2-node/disk/directory-lock.ts";
import { hasCode, RaftLiteError } from "../../shared/errors.ts";
import { listenError } from "../support/process/free-ports.ts";
import type { StartLine } from "./start-line.ts";
import type { StartOptions } from "./start-options.ts";

/**
 * How long to wait for ports and directories. If an earlier `raft-lite start` was killed, its nodes hold them for up to two
 * seconds before they exit.
 */
const WAIT_MS = 2200;
const RETRY_MS = 100;
/** How many alternative port ranges are tried, to suggest a free one in the error message. */
const MAX_TRIES = 100;
const LAST_PORT = 65535;

/**
 * Waits until the nodes' ports and directories are free. On timeout, throws `port-in-use` or `directory-in-use`, and
 * suggests a command that starts the cluster elsewhere.
 */
export async function awaitFreePlace(options: StartOptions, line: StartLine): Promise<void> {
  const { host, nodes, dataDirectory } = options;
  const deadline = performance.now() + WAIT_MS;
  for (;;) {
    const port = await firstTaken(host, nodes[0]!.port, nodes.length);
    const isRunning = nodes.some(({ id }) => isInUse(join(dataDirectory, id)));
    if (port === null && !isRunning) return;
    if (performance.now() > deadline) throw await refusal(options, line, port, isRunning);
    await sleep(RETRY_MS);
  }
}

async function refusal(
  options: StartOptions,
  line: StartLine,
  port: number | null,
  isRunning: boolean,
): Promise<RaftLiteError> {
  const { dataDirectory } = options;
  const other = line({
    ...(port !== null && { "--port": await otherFirstPort(options) }),
    ...(isRunning && { "--data-dir": unusedName(dataDirectory) }),
  });
  if (!isRunning)
    return new RaftLiteError(
      "port-in-use",
      `port ${port} is in use; stop the process that is using it, or choose a different base port with: ${other}`,
    );
  const running = `${dataDirectory} is in use by a running node; stop it, or start a second cluster with: ${other}`;
  return port === null
    ? new RaftLiteError("directory-in-use", running)
    : new RaftLiteError("port-in-use", `port ${port} is in use, and ${running}`);
}

/** Returns the first port of the range that is in use, or null. Other listen errors are left for the node to report. */
async function firstTaken(host: string, first: number, count: number): Promise<number | null> {
  for (let port = first; port < first + count; port++)
    if ((await listenError(host, port))?.code === "EADDRINUSE") return port;
  return null;
}

async function otherFirstPort({ host, nodes }: StartOptions): Promise<number | string> {
  const count = nodes.length;
  for (let tries = 1; tries <= MAX_TRIES; tries++) {
    const first = nodes[0]!.port + tries * 10;
    if (first + count - 1 <= LAST_PORT && (await firstTaken(host, first, count)) === null) return first;
  }
  return "PORT";
}

function isInUse(directory: string): boolean {
  if (holderOf(directory) === null) return false;
  // Try to take the directory's lock, and release it at once. The stored process id is not proof of a running node, because
  // after a crash another process may have that id.
  try {
    lockDirectory(directory)();
    return false;
  } catch (error) {
    return hasCode(error, "directory-in-use");
  }
}

function unusedName(directory: string): string {
  const base = directory.replace(/[/\\]+$/, "");
  let number = 2;
  while (existsSync(`${base}-${number}`)) number++;
  return `${base}-${number}`;
}
