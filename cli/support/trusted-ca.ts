import { readUrl } from "../../ec2-node/options/checks.ts";

/** Module-level state is enough, because a process runs one command against one cluster. */
let trusted: string[] | undefined;

/** The CAs that this command trusts, as PEM; undefined: Node's own. */
export function trustedCa(): string[] | undefined {
  return trusted;
}

export function trustCa(...certificates: string[]): void {
  trusted = certificates;
}

/** Reads the URL of a node to call. Without a scheme it means https where a CA is given. Throws a usage error. */
export function readNodeUrl(flag: string, text: string): string {
  const url = readUrl(flag, text);
  return trusted === undefined || text.includes("://") ? url : readUrl(flag, `https://${text}`);
}
