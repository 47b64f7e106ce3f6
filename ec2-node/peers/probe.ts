import { connect } from "node:net";
import { peerNames } from "./name-lookup.ts";

/**
 * The result of probing a port. `refused`: the machine is up, but no process listens on the port. `dropped`: the connection
 * was accepted and closed at once. `unknown`: a timeout, or no route.
 */
export type ProbeOutcome = "refused" | "accepted" | "dropped" | "unknown";
export type PortProbe = (address: string) => Promise<ProbeOutcome>;

/** The probe's connect timeout. A machine on the same network accepts or refuses a connection within a millisecond or two. */
const PROBE_DEADLINE_MS = 250;
/**
 * How long a probe's connection must stay open to count as `accepted`. Connecting alone does not prove that the process is
 * alive: on a busy machine, the port of a dying process may accept connections for a while, and then drop them.
 */
const STAYS_MS = 1_000;

/**
 * Connects once to the host and port of a base URL, and checks whether the connection stays open. Sends nothing; never
 * rejects.
 */
export function probe(address: string, deadlineMs: number = PROBE_DEADLINE_MS): Promise<ProbeOutcome> {
  if (!URL.canParse(address)) return Promise.resolve("unknown");
  const { hostname, port, protocol } = new URL(address);
  return new Promise((resolve) => {
    const socket = connect({
      host: hostname.replace(/^\[(.*)\]$/, "$1"),
      port: port === "" ? (protocol === "https:" ? 443 : 80) : Number(port),
      lookup: peerNames.lookup,
    });
    let connected = false;
    let timer = setTimeout(() => settle("unknown"), deadlineMs);
    socket.once("connect", () => {
      connected = true;
      clearTimeout(timer);
      timer = setTimeout(() => settle("accepted"), STAYS_MS);
    });
    // A socket notices that the other side has closed it only while it is read.
    socket.resume().once("end", () => settle("dropped"));
    // The error listener is never removed, because a socket may still emit an error while it is being destroyed.
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      // ECONNRESET counts as `dropped` even without a "connect" event, because the reset may arrive first.
      if (code === "ECONNREFUSED") settle("refused");
      else settle(connected || code === "ECONNRESET" ? "dropped" : "unknown");
    });

    function settle(outcome: ProbeOutcome): void {
      clearTimeout(timer);
      socket.destroy();
      resolve(outcome);
    }
  });
}
