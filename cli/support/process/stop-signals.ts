import { isatty } from "node:tty";

/**
 * Two signals within this time count as one. Under npm or npx, one CTRL+C arrives twice: from the terminal, and forwarded by
 * npm.
 */
const SAME_KEY_PRESS_MS = 200;

/**
 * Whether this process runs on a terminal, in which case SIGHUP means that the terminal was closed. Checked at startup,
 * because `isatty` no longer recognises a terminal after a hangup. Windows sends SIGHUP only when the console is closed.
 */
const IS_ON_TERMINAL = process.platform === "win32" || isatty(1) || isatty(2);

/**
 * Calls `stop` at the first termination signal, and `stopAtOnce` at each further one. Without a terminal SIGHUP is ignored
 * here, so that `nohup` works: Node undoes the ignoring that `nohup` has set up.
 */
export function onStopSignals(stop: () => void, stopAtOnce: () => void = () => process.exit(1)): void {
  let stoppedAt: number | null = null;
  const onSignal = (): void => {
    const now = performance.now();
    if (stoppedAt === null) {
      stoppedAt = now;
      stop();
    } else if (now - stoppedAt > SAME_KEY_PRESS_MS) {
      stopAtOnce();
    }
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGBREAK"]) process.on(signal, onSignal);
  process.on("SIGHUP", () => IS_ON_TERMINAL && onSignal());
}

/** Calls `reload` at each SIGHUP, except on a terminal, where SIGHUP means stop. */
export function onReloadSignal(reload: () => void): void {
  if (!IS_ON_TERMINAL) process.on("SIGHUP", reload);
}
