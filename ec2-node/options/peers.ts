import { baseUrl } from "../../shared/config/base-url.ts";
import { listItems, wrongItem } from "../../shared/config/lists.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { nodeIdProblem } from "../../shared/protocol/ids.ts";

/** One entry of a peer list. The id is null if the entry has none; the peer then sends its id once it is connected. */
export interface PeerAddress {
  readonly id: string | null;
  /** The normalised base URL: scheme, host, port (unless it is the scheme's default) and path prefix, without a trailing slash. */
  readonly address: string;
}

const DIALECTS =
  "Use a comma-separated list of host:port, http://host:port, ID=host:port, ID:host:port or ID=URL, with IPv6 in brackets";

/** `ID=REST`. A `=` in a URL's path does not match, because a scheme or port comes before it. */
const ID_EQUALS = /^([^=:/[\]]*)=(.*)$/;
/** `ID:URL`. A URL alone does not match, because after its first colon no second scheme follows. */
const ID_COLON_URL = /^([^:/[\]]*):([a-z][a-z0-9+.-]*:\/\/.*)$/i;
/** `ID:[IPv6]:port`. */
const ID_COLON_BRACKET = /^([^:/[\]]+):(\[.*)$/;
/** `ID:host:port`. Two parts alone are host:port. */
const ID_COLON_HOST = /^([^:/[\]]*):([^:/[\]]*:[^:/[\]]*(?:\/.*)?)$/;

/**
 * Parses a peer list in any notation that the Raft lab exercise allows. `words` are the values of the setting `name` and the
 * arguments after them. Each may hold several peers, separated by commas or spaces. A repeated address counts once. Throws a
 * usage error that names the invalid entry.
 */
export function parsePeers(words: readonly string[], name = "--peers"): PeerAddress[] {
  const pieces = listItems(words);
  if (pieces.length === 0) {
    throw usageError(`${name} is empty. ${DIALECTS}; omit ${name} for a single node`);
  }
  const byAddress = new Map<string, PeerAddress>();
  const byId = new Map<string, string>();
  for (const piece of pieces) {
    const peer = parsePeer(piece, name);
    const known = byAddress.get(peer.address);
    if (known?.id != null && peer.id !== null && known.id !== peer.id) {
      throw usageError(`${name}: ${known.id} and ${peer.id} have the same address ${peer.address}`);
    }
    const id = peer.id ?? known?.id ?? null;
    if (id !== null) {
      const elsewhere = byId.get(id);
      if (elsewhere !== undefined && elsewhere !== peer.address) {
        throw usageError(`${name}: ${id} is listed at two addresses, ${elsewhere} and ${peer.address}`);
      }
      byId.set(id, peer.address);
    }
    byAddress.set(peer.address, { id, address: peer.address });
  }
  return [...byAddress.values()];
}

function parsePeer(piece: string, name: string): PeerAddress {
  const { id, address } = split(piece);
  const bad = (problem: string) => wrongItem(name, piece, `is not a valid peer: ${problem}. ${DIALECTS}`);
  if (id !== null) {
    const problem = nodeIdProblem(id);
    if (problem !== null) throw bad(`the id "${id}" ${problem}`);
  }
  const parsed = baseUrl(address, { portRequired: true });
  if ("problem" in parsed) throw bad(parsed.problem);
  return { id, address: parsed.url };
}

function split(piece: string): { id: string | null; address: string } {
  for (const pattern of [ID_EQUALS, ID_COLON_URL, ID_COLON_BRACKET, ID_COLON_HOST]) {
    const match = pattern.exec(piece);
    // Do not mistake an IPv6 address without brackets, such as `::1`, for `ID:host:port`. Left whole, it reaches `baseUrl`,
    // whose error message asks for the brackets.
    if (match === null || (pattern === ID_COLON_HOST && /^:|::/.test(piece))) continue;
    return { id: match[1] ?? "", address: match[2] ?? "" };
  }
  return { id: null, address: piece };
}
