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
   * a list of tokens with rights (docs/operating/security.md).
   */
  readonly token?: string | (() => string) | undefined;
  /** Called when a token lacks the rights for a request, with the token's name and a one-line message. */
  readonly onForbidden?: ((token: string, message: string) => void) | undefined;
  /**
   * The Raft routes refuse every caller (403 `raft-routes-closed`) unless a secret is set: the nodes reach each other
   * by another transport.
   */
  readonly closesRaftRoutes?: boolean | undefined;
  /**
   * The Raft routes refuse every caller, even with the secret (403 `raft-routes-closed`): a listener for clients alone.
   */
  readonly clientsOnly?: boolean | undefined;
  /**
   * The web pages that may send requests, besides the members' own. All others get 403 `cross-site`. false: a Worker in
   * front has checked that.
   */
  readonly pages?: PageOptions | false | undefined;
  /** Called before each of the Raft routes, and before the secret is checked. Throws a RaftLiteError to refuse the caller. */
  readonly checkPeer?: ((request: HttpRequest) => void) | undefined;
  /** When the node's certificate expires, in milliseconds since 1970. /metrics shows it, and /health in the last 14 days. */
  readonly certificateEndsAt?: (() => number) | undefined;
  /** Called after an RPC with the member that sent it, so that a host can associate the connection with a peer. */
  readonly onPeerRequest?: ((request: Request, peer: string) => void) | undefined;
  /** Called with every unexpected error. The client gets only a generic error. */
  readonly onError?: ((error: unknown) => void) | undefined;
  /** This runtime's fast paths. Default: the standard `Request` and `Response`. */
  readonly host?: HttpHost | undefined;
  /** Turns a text into a command of a custom state machine (`StateMachine.acceptText`). If set, POST /command is served. */
  readonly acceptText?: ((text: string) => Uint8Array) | undefined;
  /** What GET /v1/observe reports about the host. */
  readonly facts?: HostFacts | undefined;
  /** Routes of the program that the node is a part of. */
  readonly fetch?: OwnRoutes | undefined;
}

/**
 * Handles requests that match none of the node's routes. Returns undefined if the program has no such route either. The
 * token, if set, protects these routes too. A thrown RaftLiteError is sent as problem details. Body sizes are not limited
 * here.
 */
export type OwnRoutes = (request: Request) => Response | undefined | Promise<Response | undefined>;
