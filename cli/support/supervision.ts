/** `start` sets this variable of its nodes to its own process id. */
const SUPERVISOR = "RAFT_LITE_SUPERVISOR";

/** The exit code of a node of `start` whose data directory was wiped. The node has printed the command that brings it back. */
export const WIPED_EXIT_CODE = 78;

/** The environment for a child that must end with this process. The child also needs an IPC channel. */
export function supervisedEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, [SUPERVISOR]: String(process.pid) };
}

/** Whether `start` runs this process. Call it before `onSupervisorGone`. */
export function isSupervised(): boolean {
  return process.env[SUPERVISOR] !== undefined;
}

/**
 * Calls `stop` when the `start` process above this one has disconnected or died, even by kill -9, so that its nodes do
 * not run on alone. Never calls it in a node that the user started.
 */
export function onSupervisorGone(stop: () => void): void {
  const supervisor = process.env[SUPERVISOR];
  if (supervisor === undefined) return;
  delete process.env[SUPERVISOR];
  process.on("disconnect", stop);
  // The supervisor may have died before this listener was added.
  if (!process.connected || supervisor !== String(process.ppid)) stop();
}
