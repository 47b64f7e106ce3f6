import { baseUrl } from "../../shared/config/base-url.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import type { JoinOptions } from "../../shared/peers/wire/exchange.ts";
import { nodeIdProblem } from "../../shared/protocol/ids.ts";
import { MIN_LISTED_NODES } from "../auto-join/decision.ts";
import { LOCAL_HOST } from "../defaults.ts";
import type { PeerAddress } from "./peers.ts";
import { parsePeers } from "./peers.ts";
import type { SelfDescription } from "./self.ts";
import { withoutSelf } from "./self.ts";

/** The checks that the options of `startNode` and the flags of `raft-lite node` have in common. */

/** The options that say which cluster a node bootstraps or joins. */
export interface BootstrapOrJoinOptions {
  readonly id: string;
  readonly peers?: readonly string[] | undefined;
  readonly join?: readonly string[] | undefined;
  readonly autoJoin?: boolean | undefined;
  readonly replace?: string | undefined;
  readonly learner?: boolean | undefined;
}

/**
 * Parses the peer list or the join list, and returns it without this node. Throws usage errors, which refer to the two
 * settings as `listName` and `joinName`.
 */
export function readPeers(
  { peers, join: joined }: Pick<BootstrapOrJoinOptions, "peers" | "join">,
  self: SelfDescription,
  listName = "--peers",
  joinName = "--join",
): PeerAddress[] {
  if (peers !== undefined && joined !== undefined)
    throw usageError(
      `${joinName} and ${listName} cannot be combined: a node either joins a cluster or creates one with its peers`,
    );
  const list = joined ?? peers;
  const name = joined === undefined ? listName : joinName;
  const others = list === undefined ? [] : withoutSelf(parsePeers(list, name), self, name);
  if (joined !== undefined && others.length === 0)
    throw usageError(`${name} does not list any other node: pass the URL of a cluster member`);
  return others;
}

/**
 * Validates the auto-join setting, and returns undefined if it is off. Throws usage errors, which refer to the settings as
 * `name` and `listName`.
 */
export function readAutoJoin(
  { peers, autoJoin = false }: Pick<BootstrapOrJoinOptions, "peers" | "autoJoin">,
  self: SelfDescription,
  name = "--auto-join",
  listName = "--peers",
): { readonly isListed: boolean } | undefined {
  if (typeof autoJoin !== "boolean") throw usageError(`${name} must be true or false`);
  if (!autoJoin) return undefined;
  const listed = peers === undefined ? [] : parsePeers(peers, listName);
  const others = withoutSelf(listed, self, listName);
  const isListed = others.length < listed.length;
  if (others.length + Number(isListed) >= MIN_LISTED_NODES) return { isListed };
  throw usageError(`${name} needs ${listName} with at least three nodes: give every node the same list`);
}

/** Validates the join options. `prefix` precedes a setting's name in errors: "--" for flags, "" for the options of `startNode`. */
export function readJoinOptions(
  options: Omit<BootstrapOrJoinOptions, "peers">,
  prefix = "--",
): JoinOptions | null {
  const { id, replace, learner } = options;
  if (options.join === undefined) {
    if (replace !== undefined) throw usageError(`${prefix}replace needs ${prefix}join URL`);
    if (learner) throw usageError(`${prefix}learner needs ${prefix}join URL`);
    return null;
  }
  if (replace !== undefined) checkId(replace, `${prefix}replace`);
  if (replace !== undefined && replace !== id && learner)
    throw usageError(
      `${prefix}replace and ${prefix}learner cannot be combined: a learner cannot replace a voter`,
    );
  return { ...(replace !== undefined && { replaces: replace }), ...(learner && { stays: true }) };
}

export function checkId(id: string, flag = "--id"): void {
  const problem = nodeIdProblem(id);
  if (problem !== null) throw usageError(`${flag}: "${id}" ${problem}`);
}

/** Throws a usage error if both ports are the same. Both may be 0, which means any free port. */
export function checkPorts(port: number, clientPort: number | null, name: string, clientName: string): void {
  if (port === 0 || port !== clientPort) return;
  throw usageError(`${clientName} and ${name} are both ${port}: clients and peers need separate ports`);
}

/** Reads the base URL given to `flag`. Throws a usage error. */
export function readUrl(flag: string, text: string): string {
  const parsed = baseUrl(text, { portRequired: true });
  if ("url" in parsed) return parsed.url;
  const port = /^:?(\d{1,5})$/.exec(text)?.[1];
  if (port !== undefined) throw usageError(`${flag}: invalid address "${text}"; use ${LOCAL_HOST}:${port}`);
  throw usageError(`${flag}: "${text}" is not a base URL such as http://10.0.0.1:8000: ${parsed.problem}`);
}

/** Reads an address or name to listen on. An IPv6 address may have brackets, as in URLs. */
export function readHost(text: string, name = "--host"): string {
  const host = text.replace(/^\[(.*)\]$/, "$1");
  if (/^[\p{L}\p{N}:._%-]+$/u.test(host) && !/^[^:]*:[^:]*$/.test(host)) return host;
  throw usageError(`${name}: "${text}" is not an address or name to listen on, such as 0.0.0.0`);
}
