import { credentialWarnings } from "../../shared/http/access/credential-warnings.ts";
import { checkSuccessor, parseSecrets, parseTokens } from "../../shared/http/access/credentials.ts";
import { plural } from "../../shared/text/plural.ts";
import { warn } from "../../shared/text/warn.ts";
import { readCredentialFile } from "../support/arguments/secrets.ts";
import { errorLine } from "../support/terminal/output.ts";

/** Credential files are polled, because a file watch misses a replacement through a symbolic link, as in Kubernetes. */
const READ_EVERY_MS = 1000;

/** For each flag: describes the file's content in one line, without any secret. Throws `bad-credential`. */
const DESCRIBE = {
  "--secret-file": (what: string, text: string, inForce: string) =>
    parseSecrets(what, text, inForce).length === 1 ? "one secret" : "two secrets; the first is sent to peers",
  "--token-file": (what: string, text: string, inForce: string) => {
    const names = parseTokens(what, text, inForce).map(({ name }) => name);
    return names.includes("") ? plural(names.length, "unnamed token") : `tokens ${names.join(", ")}`;
  },
};

type CredentialFlag = keyof typeof DESCRIBE;

/** Reads a secret or token file. Warns about doubtful content, and throws one-line errors. */
export function readCredentials(flag: CredentialFlag, file: string): string {
  const text = readValidText(flag, file);
  credentialWarnings(`${flag} ${file}`, text).forEach(warn);
  return text;
}

function readValidText(flag: CredentialFlag, file: string, inForce = ""): string {
  const text = readCredentialFile(flag, file);
  DESCRIBE[flag](`${flag} ${file}`, text, inForce);
  return text;
}

export interface FollowedFile {
  /** The newest valid content. */
  readonly text: () => string;
  /** Reads the file now, without waiting for the next poll. */
  readonly reread: () => void;
}

/** Polls a file whose initial content is `first`. `notify` gets a message for each change and each error. */
export function followCredentials(
  flag: CredentialFlag,
  file: string,
  first: string,
  notify: (line: string) => void,
): FollowedFile {
  let inForce = first;
  let readLast = first;
  let lastError = "";
  const reread = (): void => {
    try {
      const text = readValidText(flag, file, inForce);
      if (flag === "--token-file") checkSuccessor(inForce, text);
      // Apply new content only after two identical reads, because a half-written line could grant the wrong permissions.
      if (text === readLast && (text !== inForce || lastError !== "")) {
        inForce = text;
        lastError = "";
        notify(`Reloaded ${file}: ${DESCRIBE[flag](flag, text, text)}`);
        credentialWarnings(`${flag} ${file}`, text).forEach(warn);
      }
      readLast = text;
    } catch (error) {
      if (lastError !== errorLine(error))
        notify(`Keeping the previous content of ${file}: ${errorLine(error)}`);
      lastError = errorLine(error);
    }
  };
  if (/\s/.test(first)) notify(`Read ${file}: ${DESCRIBE[flag](flag, first, first)}`);
  setInterval(reread, READ_EVERY_MS).unref();
  return { text: () => inForce, reread };
}
