import { join } from "node:path";
import { readHost } from "../../ec2-node/options/checks.ts";
import { isOpened } from "../../ec2-node/options/opening.ts";
import { localAddress } from "../../ec2-node/options/self.ts";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { readHostNames, readOrigins } from "../../shared/config/page-settings.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import type { PageOptions } from "../../shared/http/browser/page-rules.ts";
import type { NodeFlags } from "../node/process-settings.ts";
import { readTrace } from "../node/process-settings.ts";

/** The flags of `start` as typed. */
export interface StartFlags
  extends Pick<
    NodeFlags,
    "port" | "noAuth" | "allowOrigin" | "hostName" | "labTiming" | "trace" | "verbose"
  > {
  readonly host: string;
  readonly nodes: string;
  readonly dataDir: string;
}

/** One node of a local cluster and the arguments that run it, by `start` or by hand. */
export interface LocalNode {
  readonly id: string;
  readonly port: number;
  /** Base URL. */
  readonly url: string;
  readonly args: readonly string[];
}

export interface StartOptions {
  readonly dataDirectory: string;
  readonly host: string;
  /** Whether the nodes serve only this machine. */
  readonly isProtected: boolean;
  readonly nodes: readonly LocalNode[];
  readonly pages: PageOptions;
}

/** More voters would slow every write, for no benefit. */
const MAX_NODES = 9;

/** Checks the flags of `start` and plans its nodes: A, B, C … on consecutive ports. Throws usage errors. */
export function readStartOptions(flags: StartFlags): StartOptions {
  const count = wholeNumber("--nodes", flags.nodes, 1, MAX_NODES);
  const first = wholeNumber("--port", flags.port, 1, 65535);
  if (first + count - 1 > 65535)
    throw usageError(`--port ${first}: the ports for ${count} nodes would exceed 65535`);
  if (flags.dataDir === "") throw usageError("--data-dir is empty");
  const trace = flags.trace === undefined ? undefined : readTrace(flags.trace, flags.trace);
  const allowOrigins = readOrigins("--allow-origin", flags.allowOrigin ?? []);
  const hostNames = readHostNames("--host-name", flags.hostName ?? []);
  const host = readHost(flags.host);
  const places = Array.from({ length: count }, (_, position) => {
    const port = first + position;
    const url = `http://${localAddress(host, port)}`;
    return { id: String.fromCharCode(65 + position), port, url };
  });
  const nodes = places.map(({ id, port, url }) => {
    const peers = places.filter((place) => place.id !== id).map((place) => `${place.id}=${place.url}`);
    const args = ["node", "--id", id, "--port", String(port), "--host", host];
    if (peers.length > 0) args.push("--peers", peers.join(","));
    args.push("--data-dir", join(flags.dataDir, id));
    if (flags.noAuth) args.push("--no-auth");
    if (allowOrigins.length > 0) args.push("--allow-origin", allowOrigins.join(","));
    if (hostNames.length > 0) args.push("--host-name", hostNames.join(","));
    if (flags.labTiming) args.push("--lab-timing");
    if (trace !== undefined) args.push("--trace", trace === null ? "off" : join(trace, id));
    if (flags.verbose) args.push("--verbose");
    return { id, port, url, args };
  });
  return {
    dataDirectory: flags.dataDir,
    host,
    isProtected: !isOpened(flags),
    nodes,
    pages: { allowOrigins, hostNames },
  };
}
