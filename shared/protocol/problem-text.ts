import type { RaftLiteError } from "../errors.ts";
import { printable } from "../text/printable.ts";

/**
 * Formats an error as RFC 9457 problem details. `error` is the field that the lab expects, and `code` is for programs. The
 * error's details become further fields, and cannot overwrite these two. Text from clients is escaped, so the result is safe
 * to print.
 */
export function problemText({ code, status, message, details }: RaftLiteError): string {
  const title = titleOf(code);
  // These fields are written twice: before the details for the lab's field order, and after them so that no detail
  // overwrites them.
  const lab = { ok: false, error: title };
  return printable(JSON.stringify({ ...lab, ...details, ...lab, code, title, status, detail: message }));
}

/** `not-leader` → `Not leader`. */
function titleOf(code: string): string {
  return code.charAt(0).toUpperCase() + code.slice(1).replaceAll("-", " ");
}
