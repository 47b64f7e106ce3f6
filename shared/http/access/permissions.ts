import { isMarked } from "../browser/browser-request.ts";
import type { HandlerOptions } from "../handler-options.ts";
import { httpError } from "../http-error.ts";
import type { Access } from "./access.ts";
import { NO_ACCESS } from "./access.ts";
import type { Guard, Guards } from "./auth.ts";

/** What a caller needs in order to use a route. Every row of the route table names one. */
export type Permission =
  /** No credential. */
  | "public"
  /** Any valid token. The handler omits data that the token may not read. */
  | "any-token"
  /** The permission to each key that the request names. The keys are `Unchecked` until checks.ts has checked them. */
  | "named-keys"
  /** Ownership of the session named in the path. The session id is `Unchecked` until checks.ts has checked it. */
  | "own-session"
  /** The permission to write at least one prefix, which a token needs to create sessions. */
  | "create-sessions"
  /** A token with the permission `read:*`, which allows reading every key. */
  | "read-all"
  /** A token with the permission `all`. */
  | "all"
  /** The cluster's secret. */
  | "peer";

export interface PermissionRule {
  /** Runs before any part of the request is parsed or read. */
  readonly authenticate: Guard;
  /** Runs before the handler, and throws `forbidden` 403. */
  readonly authorize?: (access: Access) => void;
}

/** How the router enforces each permission. */
export function permissionRules(
  { client, raft }: Guards,
  { checkPeer, clientsOnly }: HandlerOptions,
): Readonly<Record<Permission, PermissionRule>> {
  const peer: Guard = (request) => {
    if (isMarked(request.headers)) {
      throw httpError(403, "raft-routes-closed", "peer routes do not accept requests from browsers");
    }
    checkPeer?.(request);
    return raft(request);
  };
  const token = { authenticate: client };
  return {
    public: { authenticate: () => NO_ACCESS },
    "any-token": token,
    "named-keys": token,
    "own-session": token,
    "create-sessions": {
      ...token,
      authorize(access) {
        if (access.permissions.write.length === 0)
          access.refuse("create sessions, because it has no write permission");
      },
    },
    "read-all": { ...token, authorize: (access) => access.check("read", "") },
    all: { ...token, authorize: (access) => access.checkAll() },
    peer: { authenticate: clientsOnly ? raft : peer },
  };
}
