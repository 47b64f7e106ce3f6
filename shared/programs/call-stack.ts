type Callable = (...given: never[]) => unknown;

const V8Error = Error as { captureStackTrace?: (holder: object, below: Callable) => void };

const FORMATTER = "prepareStackTrace";

/**
 * Whether `isOffStack` can rely on V8's stack traces. Bun has `captureStackTrace` but is not V8, so it is excluded. That is
 * harmless: the check detects a handler that the runtime terminated midway, and Bun runs no more code after a termination.
 */
const hasV8Traces = V8Error.captureStackTrace !== undefined && !("Bun" in globalThis);

/**
 * Whether `callee` is certainly not on the call stack. V8's `Error.captureStackTrace` omits all frames above its second
 * argument, and so omits every frame if that function is not running. Returns false if stack traces are inconclusive, as
 * with a `stackTraceLimit` of 0. Takes some microseconds.
 */
export function isOffStack(callee: Callable): boolean {
  if (!hasV8Traces) return false;
  // Temporarily remove any custom stack trace formatter. It could hide the frames that are compared below. It could also
  // call `Math.random`, and so shift the running handler's deterministic sequence on this node alone.
  const formatter = Object.getOwnPropertyDescriptor(Error, FORMATTER);
  if (!Reflect.deleteProperty(Error, FORMATTER)) return false;
  try {
    const empty = traceBelow(neverCalled);
    return traceBelow(callee) === empty && traceBelow(traceBelow) !== empty;
  } finally {
    if (formatter !== undefined) Object.defineProperty(Error, FORMATTER, formatter);
  }
}

function traceBelow(callee: Callable): string {
  const holder: { stack?: unknown } = new Error();
  V8Error.captureStackTrace?.(holder, callee);
  return String(holder.stack);
}

function neverCalled(): void {}
