import { Command, Option } from "commander";
import { DEFAULT_PORT, LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { certificatesOf, readPem } from "../../../ec2-node/tls/pem-files.ts";
import { listItems } from "../../../shared/config/lists.ts";
import { usageError } from "../../../shared/config/usage-error.ts";
import { durationMs } from "../../../shared/http/duration.ts";
import { refuseEssentialMisses } from "../arguments/misspelt-variables.ts";
import { readToken, TOKEN_FLAG } from "../arguments/secrets.ts";
import { defaultAddresses } from "./default-cluster.ts";
import { readNodeUrl, trustCa } from "./trusted-ca.ts";

const DEFAULT_URLS: string = `${LOCAL_HOST}:${DEFAULT_PORT}, or the nodes that start is running in this directory`;

/** A command that calls a cluster: it takes `--url` or RAFT_ADDRESS, `--token-file`, and `--ca` or RAFT_CA. */
export function callingCommand(name: string, defaultUrls: string = DEFAULT_URLS): Command {
  const url = new Option("--url <urls>", `comma-separated node URLs (default: ${defaultUrls})`)
    .env("RAFT_ADDRESS")
    .argParser((text: string, earlier: string[] = []) => [...earlier, text]);
  return new Command(name)
    .addOption(url)
    .option(...TOKEN_FLAG)
    .addOption(new Option("--ca <file>", "the CA that signed the nodes' certificates").env("RAFT_CA"))
    .hook("preAction", (command) => {
      refuseEssentialMisses(command);
      const { value: ca, source } = givenFlag<string>(command, "ca");
      if (ca === undefined || (ca === "" && source === "env")) return;
      trustCa(...certificatesOf(readPem(source === "env" ? "RAFT_CA" : "--ca", ca)).map(String));
    });
}

/** Returns the distinct URLs from `words`, `--url` or RAFT_ADDRESS, or an empty list. Throws a usage error. */
export function givenUrls(command: Command, words: readonly string[] = []): string[] {
  const { value: texts = [], source } = givenFlag<string[]>(command, "url");
  const typed = listItems(words).map((text) => readNodeUrl(command.name(), text));
  if (source === "env" && typed.length > 0) return [...new Set(typed)];
  if (source === "cli" && texts.some((text) => listItems([text]).length === 0))
    throw usageError("--url is empty");
  const flag = source === "env" ? "RAFT_ADDRESS" : "--url";
  return [...new Set([...typed, ...listItems(texts).map((text) => readNodeUrl(flag, text))])];
}

/** Like `givenUrls`, but falls back to `defaultAddresses`. */
export function clusterUrls(command: Command, words: readonly string[] = []): string[] {
  const urls = givenUrls(command, words);
  return urls.length > 0 ? urls : defaultAddresses().map((address) => readNodeUrl("--url", address));
}

export function givenToken(command: Command): string | null {
  return readToken(command.optsWithGlobals<{ tokenFile?: string }>().tokenFile);
}

/** Returns the connection flags that the user typed, for a suggested command that must call the same cluster. */
export function connectionWords(command: Command): string[] {
  return Object.entries({ url: "--url", tokenFile: "--token-file", ca: "--ca" }).flatMap(([name, flag]) => {
    const { value, source } = givenFlag<string | string[]>(command, name);
    return source === "cli" ? [flag, String(value)] : [];
  });
}

/** Parses a duration. A number without a unit is rejected, because it could mean seconds or milliseconds. */
export function readDuration(flag: string, text: string, min: string, max: string): number {
  const ms = /\d$/.test(text) ? null : durationMs(text);
  if (ms !== null && ms >= durationMs(min)! && ms <= durationMs(max)!) return ms;
  throw usageError(`${flag}: "${text}" is not a duration between ${min} and ${max} (for example, 30s)`);
}

/**
 * Returns a flag's value and source. Parent commands are searched too: if a parent defines the same flag, commander stores
 * the value there, even if the flag follows the subcommand.
 */
function givenFlag<Value>(command: Command, name: string): { value: Value | undefined; source?: string } {
  const source = command.getOptionValueSourceWithGlobals(name);
  return { value: command.optsWithGlobals()[name], ...(source !== undefined && { source }) };
}
