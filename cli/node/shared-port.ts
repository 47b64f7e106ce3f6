import { once } from "node:events";
import { connect } from "node:net";
import { localHost } from "../../ec2-node/options/self.ts";
import { listenError } from "../support/process/free-ports.ts";

/** Limits the delay of a start. Except on loopback, Windows takes 2 s to refuse a connection. */
const CONNECTS_WITHIN_MS = 500;

/**
 * Returns a warning if another program accepts connections at a node's address, although the node can listen there. macOS
 * and Windows let 127.0.0.1 and 0.0.0.0 share a port, and the more specific address gets the requests. A trial bind of the
 * other address would find that too, but could make the firewall prompt the user.
 */
export async function sharedPortWarning(host: string, port: number, flag: string): Promise<string | null> {
  if (port === 0 || !(await acceptsConnections(localHost(host), port))) return null;
  if ((await listenError(host, port)) !== null) return null;
  return (
    `warning: port ${port} is in use by another program, so requests may reach the wrong one; ` +
    `stop that program or choose another port with ${flag}`
  );
}

async function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  try {
    await once(socket, "connect", { signal: AbortSignal.timeout(CONNECTS_WITHIN_MS) });
    if (socket.localPort !== port) return true;
    // The kernel chose the free port as the source, so the socket reached itself. A reset frees the port without TIME_WAIT.
    socket.resetAndDestroy();
    return false;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
