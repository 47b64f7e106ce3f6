import { readUrl } from "../../../ec2-node/options/checks.ts";

/** The trusted CA certificates. Module-level state is enough, because a process runs one command against one cluster. */
let trusted: string[] | undefined;

/** Returns the trusted CA certificates as PEM, or undefined to use Node's built-in CAs. */
export function trustedCa(): string[] | undefined {
  return trusted;
}

export function trustCa(...certificates: string[]): void {
  trusted = certificates;
}

/** Parses a node's URL. If a CA was given, the default scheme is https. Throws a usage error. */
export function readNodeUrl(flag: string, text: string): string {
  const url = readUrl(flag, text);
  return trusted === undefined || text.includes("://") ? url : readUrl(flag, `https://${text}`);
}
