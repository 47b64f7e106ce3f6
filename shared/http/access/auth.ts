import type { HandlerOptions } from "../handler-options.ts";
import { httpError } from "../http-error.ts";
import type { HttpRequest } from "../request.ts";
import { Access, FULL_ACCESS } from "./access.ts";
import type { CredentialText } from "./credentials.ts";
import { followed, followedSecrets, parseTokens } from "./credentials.ts";

/**
 * The handler options that decide how requests are authenticated. The cluster's `secret` opens all routes, and a `token`
 * opens only the client routes.
 */
type AuthOptions = Pick<
  HandlerOptions,
  "secret" | "token" | "closesRaftRoutes" | "clientsOnly" | "onForbidden"
>;

/** Authenticates a request without reading its body. Throws `unauthorized` (401) or `raft-routes-closed` (403). */
export type Guard = (request: HttpRequest) => Access;

/** Returns the credentials that are valid now. */
type Accepted = () => readonly { readonly secret: string; readonly access: Access }[];

export interface Guards {
  readonly client: Guard;
  readonly raft: Guard;
}

/**
 * Creates the authentication checks for client routes and Raft routes. The token and the cluster's secret both use
 * `authorization: Bearer …`, which curl, proxies and log redaction know. One header is enough, because the secret is valid
 * for client routes too. Client routes also accept Consul's `X-Consul-Token` and `?token`.
 */
export function guards(options: AuthOptions): Guards {
  const { secret, token } = options;
  const secrets =
    secret === undefined
      ? null
      : followedSecrets(secret, (all) => all.map((one) => ({ secret: one, access: FULL_ACCESS })));
  const tokens =
    token === undefined
      ? null
      : followed(token, (text, inForce) =>
          parseTokens("token", text, inForce).map((one) => ({
            secret: one.secret,
            access: new Access(one, options.onForbidden),
          })),
        );
  const ofNodes = secrets === null ? [] : [secrets];
  const isClosed = secret === undefined && options.closesRaftRoutes === true;
  return {
    raft: options.clientsOnly
      ? closed(NOT_HERE)
      : isClosed
        ? closed(NOT_WITHOUT_SECRET)
        : guard(ofNodes, bearer, "the cluster's secret", SECRET_HINT),
    client: guard(tokens === null ? [] : [tokens, ...ofNodes], consulToken, "a token"),
  };
}

/** Returns a test of whether a request carries the cluster's secret, in any of the forms that client routes accept. */
export function secretTest(secret: CredentialText): (request: HttpRequest) => boolean {
  const secrets = followedSecrets(secret, (all) => all);
  return (request) => {
    const shown = URL.canParse(request.url) ? consulToken(request) : undefined;
    return shown !== undefined && secrets().filter((one) => equalInConstantTime(shown, one)).length > 0;
  };
}

/** Returns a test of whether a request carries one of the tokens, or the secret. Where none is set, no credential is valid. */
export function credentialTest(
  options: Pick<AuthOptions, "secret" | "token">,
): (request: HttpRequest) => boolean {
  const { secret, token } = options;
  if (token === undefined) return secret === undefined ? () => false : secretTest(secret);
  const authenticate = guards({ secret, token }).client;
  return (request) => {
    try {
      authenticate(request);
      return true;
    } catch {
      return false;
    }
  };
}

/** A hint added to the error for a missing or wrong secret. The rejected node logs the response, so its operator sees the hint. */
const SECRET_HINT = "; give every node the same secret, with --secret-file or RAFT_SECRET";

const NOT_WITHOUT_SECRET = "peer routes are disabled: set RAFT_SECRET to enable them";
const NOT_HERE =
  "peer routes are not served on the client port: in --peers and --join, use this node's --port";

function closed(message: string): Guard {
  return () => {
    throw httpError(403, "raft-routes-closed", message);
  };
}

/** The header that carries `credential`. */
export function authorization(credential: string): string {
  return `Bearer ${credential}`;
}

function bearer({ headers }: HttpRequest): string | undefined {
  return /^bearer +(.*)$/i.exec(headers.get("authorization") ?? "")?.[1];
}

function consulToken(request: HttpRequest): string | undefined {
  const shown = bearer(request) ?? request.headers.get("x-consul-token");
  if (shown !== null) return shown;
  return new URL(request.url).searchParams.get("token") ?? undefined;
}

function guard(
  accepted: readonly Accepted[],
  shownBy: (request: HttpRequest) => string | undefined,
  what: string,
  hint = "",
): Guard {
  if (accepted.length === 0) return () => FULL_ACCESS;
  return (request) => {
    const shown = shownBy(request);
    if (shown === undefined) {
      const message = `this route requires ${what}: send it as "authorization: Bearer …"${hint}`;
      throw httpError(401, "unauthorized", message);
    }
    // All credentials are compared, so that timing does not reveal which one nearly matched.
    let found: Access | undefined;
    for (const present of accepted) {
      for (const { secret, access } of present()) if (equalInConstantTime(shown, secret)) found = access;
    }
    if (found === undefined)
      throw httpError(401, "unauthorized", `invalid credentials: this route requires ${what}${hint}`);
    return found;
  };
}

/** Compares two strings in constant time, so that timing reveals only the length and not where they differ. */
function equalInConstantTime(left: string, right: string): boolean {
  let difference = left.length ^ right.length;
  for (let i = 0; i < left.length; i++) {
    difference |= left.charCodeAt(i) ^ right.charCodeAt(i % right.length);
  }
  return difference === 0;
}
