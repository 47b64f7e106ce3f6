import { Command, Option } from "commander";
import { DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { readUrl } from "../../ec2-node/options/checks.ts";
import { certificatesOf, readPem } from "../../ec2-node/tls/pem-files.ts";

/** The first node of `start`. */
export const DEFAULT_URL: string = `${LOCAL_HOST}:${DEFAULT_PORT}`;

/** A process runs one command, which calls one cluster. */
let trusted: string[] | undefined;

/** The CAs that this command trusts, as PEM; undefined: Node's own. */
export function trustedCa(): string[] | undefined {
  return trusted;
}

export function trustCa(...certificates: string[]): void {
  trusted = certificates;
}

/** A command that calls nodes: it takes `--ca` and RAFT_CA. */
export function callingCommand(name: string): Command {
  return new Command(name)
    .addOption(new Option("--ca <file>", "the CA that signed the nodes' certificates").env("RAFT_CA"))
    .hook("preAction", (command) => {
      // A parent command takes the flag wherever it stands.
      const { ca } = command.optsWithGlobals<{ ca?: string }>();
      const flag = ca === process.env.RAFT_CA ? "RAFT_CA" : "--ca";
      if (ca === undefined || (ca === "" && flag === "RAFT_CA")) return;
      trustCa(...certificatesOf(readPem(flag, ca)).map(String));
    });
}

/** Reads the URL of a node to call. Without a scheme it means https where a CA is given. Throws a usage error. */
export function readNodeUrl(flag: string, text: string): string {
  const url = readUrl(flag, text);
  return trusted === undefined || text.includes("://") ? url : readUrl(flag, `https://${text}`);
}
