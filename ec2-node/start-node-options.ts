import { join } from "node:path";
import { readHostNames, readOrigins } from "../shared/config/page-settings.ts";
import { MAX_QUIESCE_AFTER_MS, readElectionPriority } from "../shared/config/participation.ts";
import { MIN_QUOTA_BYTES } from "../shared/config/sizes.ts";
import { chooseTimings, MAX_HEARTBEAT_MS, MAX_TIMING_MS } from "../shared/config/timings.ts";
import { usageError } from "../shared/config/usage-error.ts";
import { guards } from "../shared/http/access/auth.ts";
import type { EmbeddedNode } from "../shared/node/embedded-node.ts";
import { nodeIdProblem } from "../shared/protocol/ids.ts";
import type { ElectionPriority } from "../shared/raft/core.ts";
import type { Timings } from "../shared/replica/defaults.ts";
import { defaultTimings, MIN_HEARTBEATS_PER_ELECTION_TIMEOUT } from "../shared/replica/defaults.ts";
import type { NodeEventSink } from "../shared/replica/observe/events.ts";
import type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
import type { KeyValueStore } from "../shared/store/key-value-store.ts";
import type { KnownOptions, OptionHint } from "../shared/util/known-options.ts";
import { optionsProblem } from "../shared/util/known-options.ts";
import { DEFAULT_PORT, LOCAL_HOST, TRACE_DIRECTORY } from "./defaults.ts";
import type { NodeSettings } from "./node-settings.ts";
import { checkPorts, readAutoJoin, readHost, readJoinOptions, readPeers, readUrl } from "./options/checks.ts";
import { isOpened } from "./options/opening.ts";
import { checkPath } from "./options/paths.ts";
import { checkPeerRoutes } from "./options/peer-routes.ts";
import { ownAddresses } from "./options/self.ts";
import type { TlsSettings } from "./tls/settings.ts";

/** Options for an embedded node. Only `id` and `dataDir` are required. */
export interface StartNodeOptions<Machine extends StateMachine = KeyValueStore> {
  /** The node's id: 1 to 32 characters from A-Z, a-z, 0-9, _ and -. It must not be the name of a route. */
  readonly id: string;
  /** The node's data directory, which is created if it does not exist. It must never be used by another node. */
  readonly dataDir: string;
  /** The maximum size of the node's data, in bytes (docs/operating/disks.md). Default: the size of its file system. */
  readonly quota?: number | undefined;
  /** The port to listen on, or 0 for any free port. Default: 8000. */
  readonly port?: number | undefined;
  /**
   * A second port for clients, or 0 for any free port. The Raft routes are disabled on this port (403 `raft-routes-closed`),
   * so a firewall can restrict `port` to the nodes. By default, clients use `port`.
   */
  readonly clientPort?: number | undefined;
  /**
   * The host name or address to listen on. The default, 127.0.0.1, avoids exposing the node to the network by accident.
   * Without `token`, the node serves only its own machine and those of its peers, but 0.0.0.0 and `::` open it to everyone.
   */
  readonly host?: string | undefined;
  /** Serves everyone who can reach the node, also through a proxy. It cannot be combined with `token`. */
  readonly noAuth?: boolean | undefined;
  /**
   * The other nodes: `http://host:port`, `host:port` or `ID=host:port`. An entry for this node is ignored. The list defines
   * the members when the cluster is bootstrapped, and only supplies addresses afterwards. Default: a single-node cluster.
   */
  readonly peers?: readonly string[] | undefined;
  /**
   * Lets a node without a cluster join the cluster that it finds among `peers`. The node bootstraps a new cluster only if
   * all peers respond and none belongs to a cluster. Otherwise it waits. Every node needs the same `peers`, with at least
   * three entries.
   */
  readonly autoJoin?: boolean | undefined;
  /**
   * The addresses of one or more nodes of a running cluster to join. With this option, the node never bootstraps a cluster.
   * Use it instead of `peers`.
   */
  readonly join?: readonly string[] | undefined;
  /**
   * The member that this node replaces. Requires `join`. Pass the node's own id if it has lost its data and is rejoining
   * with an empty directory.
   */
  readonly replace?: string | undefined;
  /** Keeps the node a learner, so that it never votes. Requires `join`. */
  readonly learner?: boolean | undefined;
  /** The URL at which other nodes reach this node, if it differs from the address in their peer lists. */
  readonly advertise?: string | undefined;
  /**
   * The heartbeat interval and the election timeouts. A missing value is derived from the given ones, or taken from
   * `defaultTimings`. Set both election timeouts or neither. With `labTimings`, even the first election waits for a timeout.
   */
  readonly timings?: Partial<Timings> | undefined;
  /**
   * While this node is the leader, the cluster stops its heartbeats after this many milliseconds without proposals or reads.
   * The next request wakes it. Default: 0, which means never.
   */
  readonly quiesceAfterMs?: number | undefined;
  /**
   * With `low`, this node becomes the leader only if no other node can, and transfers leadership as soon as possible.
   * Default: `normal`.
   */
  readonly electionPriority?: ElectionPriority | undefined;
  /** Where the node records its trace for `raft-lite verify`, or false to disable recording. Default: `trace` in `dataDir`. */
  readonly trace?: string | false | undefined;
  /**
   * The cluster's secret, which callers of the Raft routes must present. Like `token`, it may be a function
   * (docs/operating/security.md).
   */
  readonly secret?: string | (() => string) | undefined;
  /** If set, `port` and `clientPort` serve HTTPS, and RPCs to peers use HTTPS too (docs/operating/security.md). */
  readonly tls?: TlsSettings | undefined;
  /**
   * The token that clients must present, including on your custom routes. In a cluster of several nodes, it needs `secret`,
   * `tls.caFile` or `clientPort`. With a token, `log` gets no values. An undefined token is rejected if the node would be
   * open without it, because it usually comes from an unset environment variable.
   */
  readonly token?: string | (() => string) | undefined;
  /**
   * Additional origins whose pages may send requests to this node, such as `["https://tools.example"]`. Pages served by the
   * cluster's own nodes are also allowed. All others are rejected with 403 `cross-site`.
   */
  readonly allowOrigins?: readonly string[] | undefined;
  /**
   * Additional host names under which browsers may reach this node, such as the name of a proxy. IP addresses, localhost and
   * the nodes' advertised names are always allowed.
   */
  readonly hostNames?: readonly string[] | undefined;
  /**
   * The state machine that the log is applied to. Each node needs its own instance, and all nodes of a cluster must run the
   * same code. Default: the key-value store, with its routes.
   */
  readonly stateMachine?: Machine | undefined;
  /**
   * Handles requests that match none of the node's routes. Return undefined to respond with 404. The token, if set, is
   * required here too. RaftLiteErrors are sent as problem details. Request bodies have no size limit.
   */
  readonly fetch?:
    | ((
        request: Request,
        node: EmbeddedNode<Machine>,
      ) => Response | undefined | Promise<Response | undefined>)
    | undefined;
  /**
   * Runs on the leader, at least once, when the `alarmAt` of an object (`defineObject`) is due. The callback may perform I/O
   * and must send a command that changes `alarmAt`. If it does not, or if it throws, it runs again after a backoff that
   * grows from 1 s to one hour.
   */
  // biome-ignore lint/suspicious/noExplicitAny: with `unknown`, a result that uses the constant being defined has a circular type.
  readonly alarm?: ((node: EmbeddedNode<Machine>) => any) | undefined;
  /**
   * Receives the log lines that `raft-lite node` prints. If neither `log` nor `onEvent` is set, errors thrown by the
   * functions passed to `defineObject` go to stderr.
   */
  readonly log?: ((line: string) => void) | undefined;
  /** Receives the node's events. It is called synchronously by the node, so it must be quick and must not throw. */
  readonly onEvent?: NodeEventSink | undefined;
  /**
   * Called when the node has stopped permanently because its disk failed or its state cannot be trusted. Exit and restart
   * the process. By default, the error is thrown as an uncaught exception, which terminates the process unless your program
   * handles it.
   */
  readonly onFatal?: ((error: unknown) => void) | undefined;
  /** Called when `fetch` or a built-in route throws an error. The client receives a generic error response. */
  readonly onRequestError?: ((error: unknown) => void) | undefined;
}

const OPTIONS: KnownOptions<StartNodeOptions> = {
  id: true,
  dataDir: true,
  quota: true,
  port: true,
  clientPort: true,
  host: true,
  noAuth: true,
  peers: true,
  autoJoin: true,
  join: true,
  replace: true,
  learner: true,
  advertise: true,
  timings: true,
  quiesceAfterMs: true,
  electionPriority: true,
  trace: true,
  secret: true,
  tls: true,
  token: true,
  allowOrigins: true,
  hostNames: true,
  stateMachine: true,
  fetch: true,
  alarm: true,
  log: true,
  onEvent: true,
  onFatal: true,
  onRequestError: true,
};
const TIMINGS: KnownOptions<Timings> = {
  heartbeatMs: true,
  electionTimeoutMinMs: true,
  electionTimeoutMaxMs: true,
  waitsToFound: false,
};
/** The options that are lists, each with an example item. */
const LIST_ITEMS = {
  peers: "B=HOST:PORT",
  join: "HOST:PORT",
  allowOrigins: "https://tools.example",
  hostNames: "raft.example",
} as const;
const HINTS: readonly OptionHint[] = [
  [/token|secret|tls/, "it would not protect anything; use secret, token or tls"],
  [/peer|^(nodes|members|cluster|seeds)/, 'use peers: ["ID=HOST:PORT"]'],
  [/^(data|dir|path|storage)/, "use dataDir"],
  [/machine/, "use stateMachine"],
  [/heartbeat|electiontimeout/, "use timings: { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs }"],
];

/** Validates the options and fills in their defaults. Throws `wrong-usage` and `bad-credential`, each in one line. */
export function readStartNodeOptions(
  options: Omit<StartNodeOptions, "stateMachine" | "fetch" | "alarm">,
): NodeSettings {
  const unknown =
    optionsProblem("startNode", options, OPTIONS, HINTS) ??
    optionsProblem("timings", options.timings ?? {}, TIMINGS);
  if (unknown !== null) throw usageError(unknown);
  const { id, dataDir, secret, token, tls } = options;
  if (typeof id !== "string") throw usageError('id must be a string, such as "A"');
  const problem = nodeIdProblem(id);
  if (problem !== null) throw usageError(`id: "${id}" ${problem}`);
  if (typeof dataDir !== "string" || dataDir === "") {
    throw usageError("dataDir must be the path of this node's data directory");
  }
  const { trace = join(dataDir, TRACE_DIRECTORY) } = options;
  if (trace === "" || (typeof trace !== "string" && trace !== false)) {
    throw usageError("trace must be the path of a directory for this node's recordings, or false");
  }
  checkLists(options);
  if (tls !== undefined) checkTls(tls);
  for (const [name, path] of Object.entries({ dataDir, trace, ...tls }))
    if (typeof path === "string") checkPath(name, path);
  // Throws for a malformed secret or token, before the data directory is touched.
  guards({ secret, token });
  checkOpening(options);
  const port = whole("port", options.port ?? DEFAULT_PORT, 0, 65535);
  const clientPort =
    options.clientPort === undefined ? null : whole("clientPort", options.clientPort, 0, 65535);
  checkPorts(port, clientPort, "port", "clientPort");
  const host = readHost(options.host ?? LOCAL_HOST, "host");
  const advertise = options.advertise === undefined ? null : readUrl("advertise", options.advertise);
  const self = { id, host, port, advertise, interfaces: ownAddresses(), hasTls: tls !== undefined };
  const { join: joined, replace, learner } = options;
  const peers = options.peers?.length === 0 ? undefined : options.peers;
  const settings: NodeSettings = {
    id,
    port,
    clientPort,
    host,
    isProtected: token === undefined && !isOpened(options),
    peers: readPeers({ peers, join: joined }, self, "peers", "join"),
    joins: readJoinOptions({ id, join: joined, replace, learner }, ""),
    autoJoin: readAutoJoin({ peers, autoJoin: options.autoJoin }, self, "autoJoin", "peers"),
    dataDirectory: dataDir,
    quota:
      options.quota === undefined
        ? null
        : whole("quota", options.quota, MIN_QUOTA_BYTES, Number.MAX_SAFE_INTEGER),
    traceDirectory: trace === false ? null : trace,
    advertise,
    timings: readTimings(options.timings ?? {}),
    quiesceAfterMs: whole("quiesceAfterMs", options.quiesceAfterMs ?? 0, 0, MAX_QUIESCE_AFTER_MS),
    electionPriority: readElectionPriority("electionPriority", options.electionPriority ?? "normal"),
    secret: secret ?? null,
    token: token ?? null,
    allowOrigins: readOrigins("allowOrigins", options.allowOrigins ?? []),
    hostNames: readHostNames("hostNames", options.hostNames ?? []),
  };
  checkPeerRoutes(
    { ...settings, tls: tls && { hasCa: tls.caFile !== undefined, isOptional: tls.optional === true } },
    settings.peers.length > 0,
  );
  return settings;
}

function checkOpening(options: Pick<StartNodeOptions, "host" | "noAuth" | "token">): void {
  const { noAuth = false, token } = options;
  if (typeof noAuth !== "boolean") throw usageError("noAuth must be true or false");
  if (noAuth && token !== undefined)
    throw usageError("noAuth cannot be combined with token; remove one of them");
  if ("token" in options && token === undefined && isOpened(options))
    throw usageError(
      "token is undefined, so the node would serve everyone who can reach it. Pass a token, or omit the option if you intend that",
    );
}

function checkLists(options: Pick<StartNodeOptions, keyof typeof LIST_ITEMS>): void {
  for (const [name, item] of Object.entries(LIST_ITEMS)) {
    const list: unknown = options[name as keyof typeof LIST_ITEMS] || [];
    if (!Array.isArray(list) || list.some((one) => typeof one !== "string"))
      throw usageError(`${name} must be an array of strings, such as ["${item}"]`);
  }
}

/** Validates the TLS options. An unknown option is rejected, because a misspelt `caFile` would leave the Raft routes open. */
function checkTls(tls: TlsSettings): void {
  const { certFile, keyFile, caFile = "", optional = false, ...unknown } = { ...tls };
  const hasPaths = [certFile, keyFile, caFile].every((path) => typeof path === "string");
  const hasUnknown = Object.values(unknown).some((value) => value !== undefined);
  if (hasPaths && typeof optional === "boolean" && !hasUnknown) return;
  throw usageError(
    "tls requires the paths certFile and keyFile; its only other fields are caFile and optional",
  );
}

function readTimings({
  heartbeatMs,
  electionTimeoutMinMs: min,
  electionTimeoutMaxMs: max,
  waitsToFound,
}: Partial<Timings>): Timings {
  if ((min === undefined) !== (max === undefined)) {
    throw usageError("timings: electionTimeoutMinMs and electionTimeoutMaxMs must be set together");
  }
  const shortest = MIN_HEARTBEATS_PER_ELECTION_TIMEOUT;
  const heartbeat = heartbeatMs === undefined ? null : whole("heartbeatMs", heartbeatMs, 1, MAX_HEARTBEAT_MS);
  const electionTimeout =
    min === undefined || max === undefined
      ? null
      : {
          min: whole("electionTimeoutMinMs", min, shortest, MAX_TIMING_MS),
          max: whole("electionTimeoutMaxMs", max, shortest, MAX_TIMING_MS),
        };
  const names = { heartbeat: "heartbeatMs", election: "election timeout" };
  const base = waitsToFound ? { ...defaultTimings, waitsToFound } : defaultTimings;
  return chooseTimings(base, heartbeat, electionTimeout, names);
}

function whole(name: string, value: number, min: number, max: number): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  if (typeof value === "string") throw usageError(`${name}: "${value}" is a string; pass a number`);
  throw usageError(`${name}: ${value} is not a whole number from ${min} to ${max}`);
}
