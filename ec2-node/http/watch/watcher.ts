import type { Access } from "../../../shared/http/access/access.ts";
import { NO_ACCESS } from "../../../shared/http/access/access.ts";
import type { RouteContext, RoutedRequest } from "../../../shared/http/context.ts";
import type { WatchStream } from "./watch-stream.ts";

/** A stream, with what is needed to check its caller's permissions again. */
export interface StreamWatcher {
  readonly stream: WatchStream;
  readonly key: string;
  readonly request: RoutedRequest;
  /** See `credentialsOf`. */
  readonly credentials: string;
}

/** Returns a text that is equal for requests that authenticate alike. */
export function credentialsOf({ headers, parameters }: RoutedRequest): string {
  return JSON.stringify([
    headers.get("authorization"),
    headers.get("x-consul-token"),
    parameters.get("token"),
  ]);
}

/**
 * Returns a function that says whether a watcher may still read its key. It authenticates each token once, so use it only
 * until the next `await`.
 */
export function permissionCheck(context: RouteContext): (watcher: StreamWatcher) => boolean {
  const known = new Map<string, Access>();
  return ({ credentials, request, key }) => {
    let access = known.get(credentials);
    if (access === undefined) {
      try {
        access = context.accessOf(request);
      } catch {
        access = NO_ACCESS;
      }
      known.set(credentials, access);
    }
    return access.may("read", key);
  };
}
