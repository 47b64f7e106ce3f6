import { RaftLiteError } from "../../shared/errors.ts";
import type { NodeStatus } from "../../shared/health/status.ts";
import type { NodeApi } from "../../shared/node/api.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { LeaderOperations } from "./leader-wait.ts";

/**
 * Wraps a node, so that its responses show addresses that the client can use. `show` rewrites the addresses in a text,
 * replacing the stored placeholder with the Worker's URL. `problemsOf` adds lines to the node's status for problems that
 * only the host can detect, and `hostWarning` does that for its health. `operations` may stand between the caller and the node.
 */
export function presented(
  node: RaftNode,
  show: (text: string) => string,
  problemsOf: (raft: NodeStatus["raft"]) => readonly string[],
  operations: LeaderOperations = node,
  hostWarning: () => string | null = () => null,
): NodeApi {
  const showOrNull = (address: string | null) => (address === null ? null : show(address));
  const withShownAddress = <Node extends { readonly address: string }>(one: Node) => ({
    ...one,
    address: show(one.address),
  });
  return {
    id: node.id,
    get firstIndex() {
      return node.firstIndex;
    },
    get clusterId() {
      return node.clusterId;
    },
    execute: (schema, bytes, options) => operations.execute(schema, bytes, options).catch(explain),
    read: (options) => operations.read(options).catch(explain),
    renew: (timer, options) => operations.renew(timer, options).catch(explain),
    timeLeftMs: (timer) => node.timeLeftMs(timer),
    leaderContactMs: () => node.leaderContactMs(),
    wait: (subscribe, options) => node.wait(subscribe, options),
    undecided() {
      try {
        return node.undecided();
      } catch (error) {
        return explain(error);
      }
    },
    backup: (options) => operations.backup(options).catch(explain),
    exchange: (body) => node.exchange(body),
    single: (type, body) => node.single(type, body),
    status: (logLimit) => shown(node.status(logLimit)),
    lazyStatus: (logLimit) => shown(node.lazyStatus(logLimit)),
    summarizedStatus: (logLimit, summarize) => shown(node.summarizedStatus(logLimit, summarize)),
    members: async (remove, timeoutMs) => {
      const members = await operations.members(remove, timeoutMs).catch(explain);
      return members.map(withShownAddress);
    },
    observe: (seen) => node.observe(seen),
    health() {
      const health = node.health();
      if (!health.healthy) return { ...health, reason: show(health.reason) };
      const warnings = [health.warning, hostWarning()].filter((warning) => warning != null);
      return warnings.length === 0 ? health : { ...health, warning: show(warnings.join("; ")) };
    },
    metrics: () => node.metrics(),
    metricFamilies: () => node.metricFamilies(),
    countRefusal: (code) => node.countRefusal(code),
    addresses() {
      const { leader, peers } = node.addresses();
      return { leader: showOrNull(leader), peers: peers.map(show) };
    },
  };

  function shown<Status extends Pick<NodeStatus, "raft">>(status: Status): Status {
    const { leaderAddress, peers, problem, writeProblem = null } = status.raft;
    const problems = [...(problem === null ? [] : [problem]), ...problemsOf(status.raft)];
    const raft = {
      ...withShownAddress(status.raft),
      leaderAddress: showOrNull(leaderAddress),
      peers: peers.map(withShownAddress),
      writeProblem: showOrNull(writeProblem),
      problem: problems.length === 0 ? null : show(problems.join("; ")),
    };
    return { ...status, raft };
  }

  function explain(error: unknown): never {
    if (!(error instanceof RaftLiteError)) throw error;
    const { code, message, status, details, cause } = error;
    const { leaderUrl } = details;
    const shownDetails = typeof leaderUrl === "string" ? { ...details, leaderUrl: show(leaderUrl) } : details;
    throw new RaftLiteError(code, show(message), { status, details: shownDetails, cause });
  }
}
