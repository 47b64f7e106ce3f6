import { RaftLiteError } from "../shared/errors.ts";
import type { BackupOptions, NodeApi, NodeStatus } from "../shared/node/api.ts";

/**
 * A node as one client sees it: every text with addresses goes through `show`. `problemsOf` adds the host's own
 * problems to the node's status, each in one line.
 */
export function presented(
  node: NodeApi,
  show: (text: string) => string,
  problemsOf: (raft: NodeStatus["raft"]) => readonly string[],
): NodeApi {
  const showOrNull = (address: string | null) => (address === null ? null : show(address));
  const shown = <Status extends Pick<NodeStatus, "raft">>(status: Status) =>
    shownStatus(status, problemsOf(status.raft), show);
  const explain = (error: unknown): never => {
    throw shownError(error, show);
  };
  return {
    id: node.id,
    get firstIndex() {
      return node.firstIndex ?? 1;
    },
    execute: (schema, bytes, options) => node.execute(schema, bytes, options).catch(explain),
    read: (options) => node.read(options).catch(explain),
    renew: (timer, options) => node.renew!(timer, options).catch(explain),
    timeLeftMs: (timer) => node.timeLeftMs!(timer),
    leaderContactMs: () => node.leaderContactMs!(),
    wait: (subscribe, options) => node.wait(subscribe, options),
    undecided() {
      try {
        return node.undecided?.() ?? null;
      } catch (error) {
        throw shownError(error, show);
      }
    },
    ...(node.backup && { backup: (options: BackupOptions) => node.backup!(options).catch(explain) }),
    exchange: (body) => node.exchange(body),
    single: (type, body) => node.single(type, body),
    status: (logLimit) => shown(node.status(logLimit)),
    picture: (logLimit) => shown(node.picture?.(logLimit) ?? node.status(logLimit)),
    members: async (remove, timeoutMs) => {
      const members = await node.members!(remove, timeoutMs).catch(explain);
      return members.map((member) => ({ ...member, address: show(member.address) }));
    },
    observe: (seen) => node.observe!(seen),
    health: () => node.health(),
    metrics: () => node.metrics(),
    metricFamilies: () => node.metricFamilies!(),
    countRefusal: (code) => node.countRefusal!(code),
    addresses() {
      const { leader, peers } = node.addresses();
      return { leader: showOrNull(leader), peers: peers.map(show) };
    },
  };
}

function shownStatus<Status extends Pick<NodeStatus, "raft">>(
  status: Status,
  more: readonly string[],
  show: (text: string) => string,
): Status {
  const { address, leaderAddress, peers, problem } = status.raft;
  const problems = problem === null ? more : [problem, ...more];
  const raft = {
    ...status.raft,
    address: show(address),
    leaderAddress: leaderAddress === null ? null : show(leaderAddress),
    peers: peers.map((peer) => ({ ...peer, address: show(peer.address) })),
    problem: problems.length === 0 ? null : show(problems.join("; ")),
  };
  return { ...status, raft };
}

function shownError(error: unknown, show: (text: string) => string): unknown {
  if (!(error instanceof RaftLiteError)) return error;
  const { code, message, status, details, cause } = error;
  const { leaderUrl } = details;
  const shown = typeof leaderUrl === "string" ? { ...details, leaderUrl: show(leaderUrl) } : details;
  return new RaftLiteError(code, show(message), { status, details: shown, cause });
}
