import { RaftLiteError } from "../errors.ts";
import type { Health, NodeStatus } from "../health/status.ts";
import type { HttpRequest } from "./request.ts";

/** What a Durable Object changes in the responses about its node. Without a view, the functions here change nothing. */
export interface HostView {
  /** Rewrites the members' addresses in a text, so that the sender of `request` can use them. */
  showAddress(text: string, request: HttpRequest): string;
  /** Returns the path under which the Worker has received `request`. */
  workerPath(request: HttpRequest): string;
  /** Returns the problems that only the host can detect, one line each, for the status. */
  problems(raft: NodeStatus["raft"]): readonly string[];
  /** Returns a warning that only the host knows of, for /health, or null. */
  warning(): string | null;
}

/** Rewrites the addresses in every string of a JSON value. Do not pass clients' data, which may look like an address. */
export function shown<Value>(view: HostView | undefined, request: HttpRequest, value: Value): Value {
  if (view === undefined) return value;
  const show = (_name: string, part: unknown): unknown =>
    typeof part === "string" ? view.showAddress(part, request) : part;
  return JSON.parse(JSON.stringify(value, show));
}

export function shownStatus(
  view: HostView | undefined,
  request: HttpRequest,
  raft: NodeStatus["raft"],
): NodeStatus["raft"] {
  if (view === undefined) return raft;
  return shown(view, request, { ...raft, problem: joined([raft.problem, ...view.problems(raft)]) });
}

export function shownHealth(view: HostView | undefined, request: HttpRequest, health: Health): Health {
  const warning = health.healthy ? joined([health.warning, view?.warning()]) : null;
  return shown(view, request, warning === null ? health : { ...health, warning });
}

export function shownError(
  view: HostView | undefined,
  request: HttpRequest,
  error: RaftLiteError,
): RaftLiteError {
  if (view === undefined) return error;
  const { code, message, status, cause } = error;
  const details = { ...error.details };
  if (typeof details.leaderUrl === "string") details.leaderUrl = view.showAddress(details.leaderUrl, request);
  // A node names its peers only when it is unavailable. Other messages may be a program's own, or quote a client's data.
  const isOfNode = status === 503 && details.applied !== true;
  const text = isOfNode ? view.showAddress(message, request) : message;
  return new RaftLiteError(code, text, { status, details, cause });
}

function joined(lines: readonly (string | null | undefined)[]): string | null {
  return lines.filter(Boolean).join("; ") || null;
}
