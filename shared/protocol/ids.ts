/** The rules for node ids. Shared by the command line, the routes and the nodes' exchange. */

const PEER_ROUTE_SEGMENTS: readonly string[] = [
  "raft",
  "requestVote",
  "request_vote",
  "appendEntries",
  "append_entries",
  "installSnapshot",
  "install_snapshot",
  "timeoutNow",
  "timeout_now",
];

/**
 * The first path segments of current and planned routes. They are not valid node ids, because a node's id is the first
 * segment when several nodes share one address (`/A/status` under `wrangler dev`).
 */
const ROUTE_SEGMENTS: ReadonlySet<string> = new Set([
  ...["status", "command", "client", "client_command", "v1", "health", "metrics", "chaos"],
  ...PEER_ROUTE_SEGMENTS,
]);

const ID_PATTERN = /^[A-Za-z0-9_-]{1,32}$/;

/**
 * Returns why `text` is not a valid node id, as a phrase to follow the id in a message, or null if it is valid. A valid id
 * matches `[A-Za-z0-9_-]{1,32}` and is not the first segment of a route.
 */
export function nodeIdProblem(text: string): string | null {
  if (!ID_PATTERN.test(text)) return "must be 1 to 32 characters from A-Z a-z 0-9 _ -";
  if (ROUTE_SEGMENTS.has(text)) return "is reserved as a route name";
  return null;
}

/** Whether a path that begins with this segment is a route of every node. */
export function isRouteSegment(segment: string): boolean {
  return ROUTE_SEGMENTS.has(segment);
}

/** Whether a path that begins with this segment is a route for RPCs between nodes. */
export function isPeerRouteSegment(segment: string): boolean {
  return PEER_ROUTE_SEGMENTS.includes(segment);
}
