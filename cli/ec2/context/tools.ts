import { setTimeout as sleep } from "node:timers/promises";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import type { Issuer } from "../../certs/issue.ts";
import { createCa, issueCertificate } from "../../certs/issue.ts";
import { membersAt } from "../../support/cluster/member-requests.ts";
import type { NodeReport } from "../../support/cluster/node-report.ts";
import { reportOf } from "../../support/cluster/node-report.ts";
import { sendCommand } from "../../support/cluster/send-command.ts";
import { trustCa } from "../../support/cluster/trusted-ca.ts";
import { openClients } from "../aws/clients.ts";
import type { Pace } from "../aws/pace.ts";
import { loadBundle } from "../bundle/load-bundle.ts";
import { operatorCidr } from "./client-cidr.ts";
import { confirm } from "./confirm.ts";
import { NodeSite } from "./node-site.ts";
import type { OutputStream } from "./progress.ts";

/** Everything outside this program that the commands use. Tests replace it. */
export interface Tools {
  readonly openClients: typeof openClients;
  readonly pace: Pace;
  /** Milliseconds since 1970. */
  readonly wallTime: () => number;
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly confirm: (question: string) => Promise<boolean>;
  readonly operatorCidr: () => Promise<string>;
  readonly loadBundle: typeof loadBundle;
  readonly nodeSite: NodeSite;
  readonly issuer: Issuer;
  /** Makes later requests to nodes trust only certificates that this CA has signed. */
  readonly trustCa: (pem: string) => void;
  /** Asks a node for its status; never rejects. */
  readonly report: (url: string, token: string | null) => Promise<NodeReport>;
  /** Asks a node for the members of its cluster. Throws RaftLiteErrors. */
  readonly members: (url: string, token: string | null) => Promise<readonly MemberStatus[]>;
  /** Sends one command to a node and prints the result. */
  readonly sendCommand: (
    url: string,
    cmd: string,
    options: Parameters<typeof sendCommand>[2],
  ) => Promise<void>;
  /** Aborted when the user stops a command that runs indefinitely. */
  readonly stop: AbortSignal;
}

/** The timeout for a node's status. It is long enough for a node on another continent. */
const REPORT_WITHIN_MS = 5_000;

export function realTools(stop: AbortSignal): Tools {
  return {
    openClients,
    pace: { now: () => performance.now(), sleep },
    wallTime: Date.now,
    stdout: process.stdout,
    stderr: process.stderr,
    confirm,
    operatorCidr,
    loadBundle,
    nodeSite: new NodeSite(process.env.NODEJS_ORG_MIRROR),
    issuer: { createCa, issueCertificate },
    trustCa,
    report: (url, token) => reportOf(url, token, REPORT_WITHIN_MS),
    members: (url, token) => membersAt(url, token),
    sendCommand: (url, cmd, options) => sendCommand([url], cmd, options),
    stop,
  };
}
