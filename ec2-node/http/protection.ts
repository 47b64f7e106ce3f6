import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { RaftLiteError } from "../../shared/errors.ts";
import { secretTest } from "../../shared/http/access/auth.ts";
import type { CredentialText } from "../../shared/http/access/credentials.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { RAFT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import { plainIp } from "../../shared/node/peers/discovery/announced-address.ts";
import type { ClaimedIdentity } from "../../shared/node/peers/discovery/peer-directory.ts";
import { removedRefusal } from "../../shared/node/peers/identity/peer-refusals.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { CHANNEL_PATH } from "../channel.ts";
import type { TlsListener } from "../tls/tls-listener.ts";
import { peekBody } from "./http-host.ts";
import { KnownMachines } from "./known-machines.ts";

export interface ProtectionOptions {
  readonly node: Pick<RaftNode, "id" | "clusterId" | "knownAddresses" | "standingOf">;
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
  "or with --host 0.0.0.0 to serve everyone who can reach it";

/**
 * Decides whom a node without tokens and without `--host` serves (docs/operating/security.md#who-is-served). The server asks
 * `knows` once for each connection. It asks again for each request only if the answer was no.
 */
export class Protection {
  readonly #options: ProtectionOptions;
  readonly #machines: KnownMachines;
  readonly #hasSecret: ((request: HttpRequest) => boolean) | undefined;

  constructor(options: ProtectionOptions) {
    this.#options = options;
    this.#machines = new KnownMachines(() => options.node.knownAddresses());
    this.#hasSecret = options.secret === undefined ? undefined : secretTest(options.secret);
  }

  /** Whether the connection comes from a known machine, or has a peer's certificate. */
  knows(socket: Socket): boolean {
    const from = socket.remoteAddress;
    if (from === undefined) return false;
    return (
      from === socket.localAddress ||
      this.#machines.has(from) ||
      this.#options.listeners.some((one) => one.hasPeerCertificate(socket))
    );
  }

  /** Whether the caller may use every route, and upgrade its connection. Reads no body. */
  admits({ socket, method = "", url, headers }: IncomingMessage): boolean {
    if (this.knows(socket)) return true;
    const get = (name: string) => headers[name]?.toString() ?? null;
    return this.#hasSecret?.({ method, url: `http://node${url}`, headers: { get }, body: null }) === true;
  }

  /**
   * Resolves with the error for a request that is not served, or with null. A member at an unknown address is served one RPC
   * at a time, because other callers may share its address or its proxy's connection.
   */
  async refusalOf(req: IncomingMessage, request: Request): Promise<RaftLiteError | null> {
    const { node, onRefused } = this.#options;
    const { method, url = "" } = req;
    if (((method === "GET" || method === "HEAD") && PUBLIC_TARGET.test(url)) || this.admits(req)) return null;
    const from = plainIp(req.socket.remoteAddress ?? "");
    const senderField = method === "POST" ? SENDER_FIELDS.get(url) : undefined;
    const sender = senderField === undefined ? null : await senderOf(request, senderField);
    const standing = sender && node.standingOf(sender);
    if (standing === "member") return null;
    if (sender !== null && standing === "removed") {
      const { code, message } = removedRefusal(sender.id);
      return httpError(403, code, message, { clusterId: node.clusterId });
    }
    const remedy =
      senderField === undefined
        ? `Send the request from one of those machines, or ${WAYS_IN}`
        : `To admit a node from there, give every node the same --secret-file. Otherwise, ${WAYS_IN}`;
    const cause = `${IS_PROTECTED}, and ${from} is not one of them`;
    // A member asks for a stream first, and a client for a channel. Both use plain HTTP if that is refused.
    if (method !== "GET" || (url !== "/raft" && url !== CHANNEL_PATH))
      onRefused(from, `Refused a request, because this node ${cause}. ${remedy}`);
    return httpError(403, "protected", `node ${node.id} ${cause}. ${remedy}`, { outcome: "none" });
  }

  close(): void {
    this.#machines.close();
  }
}

/** Reads the sender's identity from an RPC. Resolves with null if the body is incomplete, too large or has no identity. */
async function senderOf(request: Request, idField: string): Promise<ClaimedIdentity | null> {
  const body = await peekBody(request, RAFT_BODY_LIMIT_BYTES).catch(() => "");
  const { clusterId, storeId, [idField]: id } = fieldsOf(parseJson(body));
  const isWhole = typeof clusterId === "string" && typeof id === "string" && typeof storeId === "string";
  return isWhole ? { clusterId, id, storeId } : null;
}
