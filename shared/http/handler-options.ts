import type { PageOptions } from "./browser/page-rules.ts";
import type { HttpHost } from "./host.ts";
import type { HostFacts } from "./observe/observe-reply.ts";
import type { HttpRequest } from "./request.ts";

export interface HandlerOptions {
  /**
   * The secret that the Raft routes require, if set (`authorization: Bearer SECRET`). If the text has two lines, either is
   * accepted. Pass a function to supply the current text.
   */
  readonly secret?: string | (() => string) | undefined;
  /**
   * The token that client routes require, if set. These are all routes except the Raft routes, /health and /metrics. May be
   * a list of tokens with permissions (docs/operating/security.md).
   */
  readonly token?: string | (() => string) | undefined;
  /** Called when a token lacks permission for a request, with the token's name and a one-line message. */
  readonly onForbidden?: ((token: string, message: string) => void) | undefined;
  /**
   * If true, the Raft routes reject every caller (403 `raft-routes-closed`) unless a secret is set. For hosts whose nodes
   * reach each other by another transport.
   */
  readonly closesRaftRoutes?: boolean | undefined;
  /**
   * If true, this listener serves clients only. Its Raft routes reject every caller, even with the secret (403
   * `raft-routes-closed`).
   */
  readonly clientsOnly?: boolean | undefined;
  /**
   * The web pages that may send requests, besides the members' own pages. All other pages get 403 `cross-site`. Pass false
   * to skip the check because a Cloudflare Worker in front has already performed it.
   */
  readonly pages?: PageOptions | false | undefined;
  /** Called before each of the Raft routes, and before the secret is checked. Throws a RaftLiteError to reject the caller. */
  readonly checkPeer?: ((request: HttpRequest) => void) | undefined;
  /**
   * Returns when the node's certificate expires, in milliseconds since 1970. /metrics always reports the expiry; /health
   * reports it during the last 14 days.
   */
  readonly certificateEndsAt?: (() => number) | undefined;
  /** Called after each RPC, with the sending member as `peer`, so that a host can associate the connection with that peer. */
  readonly onPeerRequest?: ((request: Request, peer: string) => void) | undefined;
  /** Called with every unexpected error. The client gets only a generic error. */
  readonly onError?: ((error: unknown) => void) | undefined;
  /** Faster, runtime-specific ways to read requests and build responses. Default: the standard `Request` and `Response`. */
  readonly host?: HttpHost | undefined;
  /** Converts text into a command for a custom state machine (`StateMachine.acceptText`). If set, POST /command is served. */
  readonly acceptText?: ((text: string) => Uint8Array) | undefined;
  /** What GET /v1/observe reports about the host. */
  readonly facts?: HostFacts | undefined;
  /** Additional routes provided by the program that embeds the node. */
  readonly fetch?: OwnRoutes | undefined;
}

/**
 * Handles requests that match none of the node's routes. Returns undefined if the program has no such route either. The
 * token, if set, protects these routes too. A thrown RaftLiteError is sent as problem details. Body sizes are not limited
 * here.
 */
export type OwnRoutes = (request: Request) => Response | undefined | Promise<Response | undefined>;
