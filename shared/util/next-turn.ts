/**
 * Runs `task` after other events, and lets time pass. All sliced work continues through this function, unless its host has a
 * faster way (`HttpHost.defer`).
 *
 * A deployed Worker's clock stays at a timer's due time while the timer's callback runs, and timers fire in order. So a chain
 * of zero timers would stop the clock and every other timer, such as the heartbeat. Reading a pipe leaves the callback first.
 * Loops that run side by side must also share one timer (worker/platform/turn-queue.ts). The read is harmless on every
 * runtime, but Cloudflare does not document its effect on the clock.
 */
export function nextTurn(task: () => void): void {
  setTimeout(() => {
    // Workers have a native pipe, and reading it counts as I/O. Elsewhere, any stream will do.
    const { IdentityTransformStream } = globalThis as { IdentityTransformStream?: new () => TransformStream };
    const { readable, writable } = new (IdentityTransformStream ?? TransformStream)();
    void writable.close();
    void readable.getReader().read().then(task);
  }, 0);
}
