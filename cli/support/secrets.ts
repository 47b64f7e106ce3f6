import { readFileSync } from "node:fs";
import { decodeText } from "../../shared/decode-text.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { parseSecrets, withoutBlanks } from "../../shared/http/access/credentials.ts";

/** RAFT_SECRET; null where it is not set. An empty one is refused, because the user who set it wanted a guarded cluster. */
export function secretOf(environment: string | undefined): string | null {
  if (environment === undefined) return null;
  const text = withoutLineEnd("RAFT_SECRET", environment);
  parseSecrets("RAFT_SECRET", text);
  return text;
}

export const TOKEN_FLAG = ["--token-file <file>", "the token that the clients' routes ask for"] as const;

/** Reads a client's token from a file of one line; null without a file. Errors never show the token. */
export function readToken(file: string | undefined): string | null {
  if (file === undefined) return null;
  const secret = withoutBlanks(readCredentialFile("--token-file", file));
  // It is sent in an HTTP header.
  if (/^[\x21-\x7e]{1,4096}$/.test(secret)) return secret;
  const message = `--token-file ${file} must be one line of at most 4096 visible ASCII characters without spaces: the token alone`;
  throw new RaftLiteError("secret-malformed", message);
}

/** The text of a file, without its last line end. Throws if there is none. */
export function readCredentialFile(flag: string, file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code ?? "unknown error";
    throw new RaftLiteError("secret-unreadable", `${flag}: cannot read ${file} (${reason})`, {
      cause: error,
    });
  }
  // Bytes that are not text are refused like any other malformed secret.
  return withoutLineEnd(`${flag} ${file}`, decodeText(bytes) ?? "\0");
}

function withoutLineEnd(source: string, text: string): string {
  const rest = text.replace(/[\r\n]+$/, "");
  if (rest === "") throw new RaftLiteError("secret-empty", `${source} is empty`);
  return rest;
}
