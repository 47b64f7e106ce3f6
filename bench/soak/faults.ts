import type { Fault } from "./record.ts";
import { NODE_NAMES, STEADY } from "./record.ts";

/** The steady node leads through so many restarts of followers. Then it is paused, so that another node leads. */
const FOLLOWERS_PER_LEAD = 4;

/**
 * The fault that follows those of `before`. Any leader but the steady node is restarted, so the steady node soon leads
 * again. Leaders and followers each get kill -9 and SIGTERM in turn.
 */
export function nextFault(before: readonly Fault[], leader: number): Omit<Fault, "seconds"> {
  const restarts = (role: Fault["role"]) =>
    before.filter((fault) => fault.role === role && fault.signal !== "SIGSTOP").length;
  const signalFor = (role: Fault["role"]) => (restarts(role) % 2 === 0 ? "SIGKILL" : "SIGTERM");
  if (leader !== STEADY) return { node: leader, role: "leader", signal: signalFor("leader") };

  const followersSince = before.length - 1 - before.findLastIndex(({ role }) => role === "leader");
  if (followersSince >= FOLLOWERS_PER_LEAD) return { node: STEADY, role: "leader", signal: "SIGSTOP" };
  // Each follower gets both signals before it is the other's turn.
  const others = [...NODE_NAMES.keys()].filter((node) => node !== STEADY);
  const node = others[Math.floor(restarts("follower") / 2) % others.length]!;
  return { node, role: "follower", signal: signalFor("follower") };
}
