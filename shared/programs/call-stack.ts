type Callable = (...given: never[]) => unknown;

const V8Error = Error as { captureStackTrace?: (holder: object, below: Callable) => void };

const FORMATTER = "prepareStackTrace";

/** Bun has the function, but another engine. Nothing terminates a script there and goes on. */
const hasV8Traces = V8Error.captureStackTrace !== undefined && !("Bun" in globalThis);

/**
 * Whether `callee` is certainly not among the callers of this function. V8's `Error.captureStackTrace` omits all frames
 * above its second argument, and so all frames if that function is not running. false where traces do not tell, as with
 * a `stackTraceLimit` of 0. Takes some microseconds.
 */
export function isOffStack(callee: Callable): boolean {
  if (!hasV8Traces) return false;
  // The program's own formatter may hide frames, or draw from a handler's random numbers.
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
