/** A link slower than this cannot carry large messages. Their time-out grows with their size at this speed. */
const slowestBytesPerMs = 200;
/** Time-outs grow in steps: hosts keep one list of timers for each duration. */
const transferStepMs = 50;

/** How much longer than a short message one of this size may take. */
export function transferMs(bytes: number): number {
  return Math.ceil(bytes / slowestBytesPerMs / transferStepMs) * transferStepMs;
}
