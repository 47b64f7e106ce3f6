import { RaftLiteError } from "../../shared/errors.ts";
import { quoted } from "../support/terminal/shell-text.ts";

/** Throws if a prefix that begins with a slash has matched no key. Consul's CLI drops that slash, so `/` means all keys there. */
export function checkSlashPrefix(prefix: string, keyCount: number): void {
  if (keyCount > 0 || !prefix.startsWith("/")) return;
  const rest = prefix.replace(/^\/+/, "");
  const advice = rest === "" ? "for all keys, omit the prefix" : `did you mean ${quoted(rest)}?`;
  throw new RaftLiteError(
    "no-keys",
    `no key begins with ${JSON.stringify(prefix)}. The slash is part of the key here, unlike in Consul; ${advice}`,
  );
}
