import type { ErrorCode } from "./error-codes.ts";

/** All copies of the package share this mark, so its name must never change. */
const RAFT_LITE_ERROR: unique symbol = Symbol.for("raft-lite.RaftLiteError");

/**
 * The common error type in Raft Lite. `code` is a stable, kebab-case identifier that appears in logs and in problem+json
 * responses (RFC 9457). `message` is a single line that describes the problem and, where possible, how to fix it.
 */
export class RaftLiteError extends Error {
  override readonly name: string = "RaftLiteError";
  readonly code: ErrorCode;
  /** The HTTP status code that a handler returns for this error. */
  readonly status: number;
  /** Additional fields for the problem+json body, such as `outcome` or `leader`. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(
    code: ErrorCode,
    message: string,
    options: { status?: number; details?: Record<string, unknown>; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.status = options.status ?? 500;
    this.details = options.details ?? {};
  }

  /** @internal */
  get [RAFT_LITE_ERROR](): true {
    return true;
  }

  /**
   * Makes `instanceof` hold for the errors of another copy of the package, such as the CommonJS one. Subclasses keep the usual
   * check.
   *
   * @internal
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` is the class on the right of `instanceof`.
    const wanted = this as unknown;
    if (wanted === RaftLiteError) return RAFT_LITE_ERROR in Object(value);
    return Function.prototype[Symbol.hasInstance].call(wanted, value);
  }
}

/** Thrown when an internal invariant is violated. The node must stop, because continuing could lose data. */
export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
  readonly rule: string;

  constructor(rule: string, detail: string) {
    super(`${rule}: ${detail}`);
    this.rule = rule;
  }
}

/** Cheap assertion that stays on in production; `rule` names the invariant it guards. */
export function invariant(condition: boolean, rule: string, detail: () => string): asserts condition {
  if (!condition) throw new InvariantViolation(rule, detail());
}

export function hasCode(error: unknown, code: ErrorCode): error is RaftLiteError {
  return error instanceof RaftLiteError && error.code === code;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
