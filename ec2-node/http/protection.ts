import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { RaftLiteError } from "../../shared/errors.ts";
import { secretTest } from "../../shared/http/access/auth.ts";
import type { CredentialText } from "../../shared/http/access/credentials.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { RAFT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import { plainIp } from "../../shared/membership/discovery/announced-address.ts";
import type { ClaimedIdentity } from "../../shared/membership/discovery/peer-directory.ts";
import { removedRefusal } from "../../shared/membership/identity/peer-refusals.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import { isPeerRouteSegment } from "../../shared/protocol/ids.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { CHANNEL_PATH } from "../channel.ts";
import { PEER_PROTOCOL } from "../peers/peer-frames.ts";
import type { TlsListener } from "../tls/tls-listener.ts";
import { peekBody } from "./http-host.ts";
import { KnownMachines } from "./known-machines.ts";
import { proxyHeaderIn } from "./proxy-headers.ts";

export interface ProtectionOptions {
  readonly node: Pick<RaftNode, "id" | "clusterId" | "knownAddresses" | "standingOf">;
  /** The routes to protect. A node with tokens needs protection only for its peer routes. */
  readonly routes: "all" | "peer";
  readonly secret: CredentialText | undefined;
  /** The TLS listeners of the node's ports, which verify certificates. */
  readonly listeners: readonly TlsListener[];
  /** Called for each refused request, with the caller's IP address and a line for the log. */
  readonly onRefused: (address: string, message: string) => void;
}

const PUBLIC_TARGET = /^\/(health|livez|metrics)\/?(\?|$)/;

/** The routes of peers' RPCs, each with the field that names the sender. */
const SENDER_FIELDS = new Map([
  ["/raft", "id"],
  ["/requestVote", "candidateId"],
  ["/request_vote", "candidateId"],
  ["/appendEntries", "leaderId"],
  ["/append_entries", "leaderId"],
  ["/timeoutNow", "leaderId"],
  ["/timeout_now", "leaderId"],
]);

/** The words by which a joining node recognizes a refusal. */
export const IS_PROTECTED = "is protected: it serves only its own machine and those of its peers";

const WAYS_IN =
  "restart the node with --token-file FILE to serve clients that have a token, " +
  "or with --no-auth to serve everyone who can reach it";
const WAY_TO_JOIN = "To admit a node from there, give every node the same --secret-file";

/**
 * Decides whom a node serves on routes that no credential guards (docs/operating/security.md#who-is-served). Only the requests
 * of a connection that it `knows` may bypass `refusalOf`, on the fast path or in a channel, and only if they show no proxy.
 */
export class Protection {
  readonly #options: ProtectionOptions;
  readonly #machines: KnownMachines;
  /** A connection stays known, so that its requests need no further lookup. */
  readonly #known = new WeakSet<Socket>();
  readonly #hasSecret: ((request: HttpRequest) => boolean) | undefined;
  readonly coversClientRoutes: boolean;

  constructor(options: ProtectionOptions) {
    this.#options = options;
    this.#machines = new KnownMachines(() => options.node.knownAddresses());
    this.#hasSecret = options.secret === undefined ? undefined : secretTest(options.secret);
    this.coversClientRoutes = options.routes === "all";
  }

  /** Whether the connection comes from a known machine, or has a peer's certificate. */
  knows(socket: Socket): boolean {
    if (this.#known.has(socket)) return true;
    const from = socket.remoteAddress;
    if (from === undefined) return false;
    const isKnown = from === socket.localAddress || this.#machines.has(from) || this.#hasCertificate(socket);
    if (isKnown) this.#known.add(socket);
    return isKnown;
  }

  #hasCertificate(socket: Socket): boolean {
    return this.#options.listeners.some((one) => one.hasPeerCertificate(socket));
  }

  /**
   * Whether the caller may use every route, and upgrade its connection. Reads no body. A proxy's address says nothing about its
   * callers, so a request that shows one needs a credential.
   */
  admits({ socket, method = "", url, headers }: IncomingMessage): boolean {
    if (proxyHeaderIn(headers) === undefined ? this.knows(socket) : this.#hasCertificate(socket)) return true;
    const get = (name: string) => headers[name]?.toString() ?? null;
    return this.#hasSecret?.({ method, url: `http://node${url}`, headers: { get }, body: null }) === true;
  }

  /**
   * For a request that is not admitted: resolves with its error, or with null if it is served all the same. A member at an
   * unknown address is served one RPC at a time, because other callers may share its address or its proxy's connection.
   */
  async refusalOf(req: IncomingMessage, request: Request): Promise<RaftLiteError | null> {
    const { node, onRefused } = this.#options;
    const { method, url = "" } = req;
    if ((method === "GET" || method === "HEAD") && PUBLIC_TARGET.test(url)) return null;
    if (!this.coversClientRoutes && !isForPeerRoute(req, request)) return null;
    const from = plainIp(req.socket.remoteAddress ?? "");
    const senderField = method === "POST" ? SENDER_FIELDS.get(url) : undefined;
    const sender = senderField === undefined ? null : await senderOf(request, senderField);
    const standing = sender && node.standingOf(sender);
    if (standing === "member") return null;
    if (sender !== null && standing === "removed") {
      const { code, message } = removedRefusal(sender.id);
      return httpError(403, code, message, { clusterId: node.clusterId });
    }
    const remedy = !this.coversClientRoutes
      ? WAY_TO_JOIN
      : senderField === undefined
        ? `Send the request directly from one of those machines, or ${WAYS_IN}`
        : `${WAY_TO_JOIN}. Otherwise, ${WAYS_IN}`;
    const header = proxyHeaderIn(req.headers);
    const cause =
      header === undefined
        ? `${IS_PROTECTED}, and ${from} is not one of them`
        : `${IS_PROTECTED}, and the ${header} header shows that ${from} forwarded the request as a proxy`;
    // A member asks for a stream first, and a client for a channel. Both use plain HTTP if that is refused.
    if (method !== "GET" || (url !== "/raft" && url !== CHANNEL_PATH))
      onRefused(from, `Refused a request, because this node ${cause}. ${remedy}`);
    return httpError(403, "protected", `node ${node.id} ${cause}. ${remedy}`, { outcome: "none" });
  }

  close(): void {
    this.#machines.close();
  }
}

/** Uses the path that the router matches, in which dot segments are resolved and trailing slashes do not count. */
function isForPeerRoute({ method, headers }: IncomingMessage, { url }: Request): boolean {
  const [, segment = ""] = /^\/(\w+)\/*$/.exec(URL.parse(url)?.pathname ?? "") ?? [];
  return (
    isPeerRouteSegment(segment) && (method === "POST" || headers.upgrade?.toLowerCase() === PEER_PROTOCOL)
  );
}

/** Reads the sender's identity from an RPC. Resolves with null if the body is incomplete, too large or has no identity. */
async function senderOf(request: Request, idField: string): Promise<ClaimedIdentity | null> {
  const body = await peekBody(request, RAFT_BODY_LIMIT_BYTES).catch(() => "");
  const { clusterId, storeId, [idField]: id } = fieldsOf(parseJson(body));
  const isWhole = typeof clusterId === "string" && typeof id === "string" && typeof storeId === "string";
  return isWhole ? { clusterId, id, storeId } : null;
}
