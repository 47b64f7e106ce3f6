import { printable } from "../../shared/text/printable.ts";
import type { PageResponse } from "./requests.ts";

export interface WriteFailure {
  readonly cause: string;
  /** True if the write was not executed, and never will be. */
  readonly isCertain: boolean;
}

export function failureOf({ status, problem }: Extract<PageResponse<unknown>, { ok: false }>): WriteFailure {
  const lacksMajority = problem.code === "timeout" || problem.code === "no-leader";
  const detail = problem.detail?.replace(/^operation \d+: /, "") ?? "no response was received";
  const cause = lacksMajority ? "a majority did not respond in time" : printable(detail);
  return { cause, isCertain: problem.outcome === "none" || (status >= 400 && status < 500) };
}
