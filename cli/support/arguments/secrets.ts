import { readFileSync } from "node:fs";
import { ownerNote } from "../../../ec2-node/disk/file-owner.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { credentialWarnings } from "../../../shared/http/access/credential-warnings.ts";
import { parseSecrets, withoutBlanks } from "../../../shared/http/access/credentials.ts";
import { warn } from "../../../shared/text/warn.ts";
import { decodeText } from "../../../shared/util/decode-text.ts";

/**
 * Validates and returns RAFT_SECRET, or null if it is unset. An empty value is rejected, because the user evidently wanted a
 * protected cluster.
 */
export function secretOf(environment: string | undefined): string | null {
  if (environment === undefined) return null;
  const text = withoutLineEnd("RAFT_SECRET", environment);
  parseSecrets("RAFT_SECRET", text);
  credentialWarnings("RAFT_SECRET", text).forEach(warn);
  return text;
}

export const TOKEN_FLAG = ["--token-file <file>", "file containing the client token"] as const;

/** Returns the remedy for a 401. */
export function tokenAdvice(hasToken: boolean): string {
  if (hasToken) return "check the token in the file passed to --token-file";
  const unread = process.env.RAFT_TOKEN ? " (RAFT_TOKEN is ignored)" : "";
  return `pass --token-file FILE${unread}`;
}

/** Reads a client's token from a file of one line; null without a file. Errors never show the token. */
export function readToken(file: string | undefined): string | null {
  if (file === undefined) return null;
  const secret = withoutBlanks(readCredentialFile("--token-file", file));
  // The token must be valid in an HTTP header.
  if (/^[\x21-\x7e]{1,4096}$/.test(secret)) {
    credentialWarnings(`--token-file ${file}`, secret).forEach(warn);
    return secret;
  }
  const message =
    `--token-file ${file} must contain only the token: ` +
    "one line of at most 4096 visible ASCII characters without spaces";
  throw new RaftLiteError("secret-malformed", message);
}

/** Reads a file's text, without its final line break. Throws if the file is unreadable, empty or not text. */
export function readCredentialFile(flag: string, file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code ?? "unknown error";
    throw new RaftLiteError(
      "secret-unreadable",
      `${flag}: cannot read ${file} (${reason})${ownerNote(error, file)}`,
      {
        cause: error,
      },
    );
  }
  const text = decodeText(bytes);
  // UTF-16 without a byte order mark can be valid UTF-8, but has zero bytes.
  if (text !== null && !text.includes("\0")) return withoutLineEnd(`${flag} ${file}`, text);
  throw new RaftLiteError(
    "secret-malformed",
    `${flag} ${file} is not UTF-8 or UTF-16 text with a byte order mark; save it as UTF-8`,
  );
}

function withoutLineEnd(source: string, text: string): string {
  const rest = text.replace(/[\r\n]+$/, "");
  if (rest === "") throw new RaftLiteError("secret-empty", `${source} is empty`);
  return rest;
}
