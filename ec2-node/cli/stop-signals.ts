/** npm and npx repeat a signal that the terminal has sent to all processes. So two within this time count as one. */
const SAME_KEY_PRESS_MS = 200;

/** Calls `stop` at the first signal to stop, and `stopAtOnce` at each further one. */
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
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, onSignal);
}
