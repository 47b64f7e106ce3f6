/**
 * Headers between the Worker in front and its Durable Objects. They are removed from replies, and clients' headers of these
 * names are ignored.
 */

/** On a reply: id of the leader that the Durable Object knows. */
export const LEADER_HEADER = "raft-lite-leader";

/** On a reply: the node is not running or not a member, so it has certainly not executed the request. */
export const NOT_RUNNING_HEADER = "raft-lite-not-running";

/** On a request: the path under which the Worker serves the cluster. */
export const PATH_HEADER = "raft-lite-path";

/** On a write to a group's member: the idempotency key and its expiry time, separated by a space. */
export const CALL_HEADER = "raft-lite-call";

/** On a request to a group's member: the name of its Durable Object, percent-encoded. */
export const NAME_HEADER = "raft-lite-name";

/** On the request that opens a watch: the read and its argument (groups/watched-read.ts). */
export const WATCH_HEADER = "raft-lite-watch";

/** On a request from a program's alarm to a group's member: how deep it is nested (request-depth.ts). */
export const DEPTH_HEADER = "raft-lite-depth";

/**
 * On a request: another node may be executing a copy of it, so it must not reach a custom route. On a reply: the request was
 * refused for that reason.
 */
export const HEDGE_HEADER = "raft-lite-hedge";
/** That header's value on a request that only the key-value store is known not to write for. */
export const HEDGE_FOR_STORE = "store";

/** On a request: if the node knows no leader, it waits at most this many milliseconds for one, and then refuses the request. */
export const LEADER_WAIT_HEADER = "raft-lite-leader-wait";
/** On a reply: the request was refused for that reason, and was not executed. The value is its timeout in milliseconds. */
export const LEADERLESS_HEADER = "raft-lite-leaderless";
