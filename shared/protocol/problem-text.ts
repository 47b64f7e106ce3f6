import type { RaftLiteError } from "../errors.ts";
import { printable } from "../text/printable.ts";

/**
 * Formats an error as RFC 9457 problem details. The teaching lab's specification requires the field `error`, and `code` is
 * for programs. The error's details become further fields, and cannot overwrite these two. Text from clients is escaped, so
 * the result is safe to print.
 */
export function problemText({ code, status, message, details }: RaftLiteError): string {
  const title = titleOf(code);
  // `ok` and `error` are spread twice: before the details so that they come first, as the teaching lab specifies, and after
  // them so that no detail overwrites them.
  const lab = { ok: false, error: title };
  return printable(JSON.stringify({ ...lab, ...details, ...lab, code, title, status, detail: message }));
}

/** `not-leader` → `Not leader`. */
function titleOf(code: string): string {
  return code.charAt(0).toUpperCase() + code.slice(1).replaceAll("-", " ");
}
