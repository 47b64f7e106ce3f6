/** The environment variable in which a supervisor, such as `raft-lite start`, passes its process id to its children. */
const SUPERVISOR = "RAFT_LITE_SUPERVISOR";

/**
 * The exit code with which a node tells `raft-lite start` that its data directory was wiped. The node has already printed
 * the command to rejoin.
 */
export const WIPED_EXIT_CODE = 78;

/** The environment for a child that must end with this process. The child also needs an IPC channel. */
export function supervisedEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, [SUPERVISOR]: String(process.pid) };
}

/**
 * Whether a supervisor, such as `raft-lite start`, runs this process. Call this before `onSupervisorGone`, which deletes the
 * environment variable that is checked here.
 */
export function isSupervised(): boolean {
  return process.env[SUPERVISOR] !== undefined;
}

/**
 * Calls `stop` when the supervising parent process disconnects or dies, even by kill -9, so that no orphaned node keeps
 * running. Does nothing in a process that the user started directly.
 */
export function onSupervisorGone(stop: () => void): void {
  const supervisor = process.env[SUPERVISOR];
  if (supervisor === undefined) return;
  delete process.env[SUPERVISOR];
  process.on("disconnect", stop);
  // The supervisor may have died before this listener was added.
  if (!process.connected || supervisor !== String(process.ppid)) stop();
}
