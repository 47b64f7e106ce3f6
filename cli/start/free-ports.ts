import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../../shared/errors.ts";

/** Nodes whose `start` was killed stop by themselves within two seconds, and hold their ports until then. */
const WAIT_MS = 2200;
const RETRY_MS = 100;

/** Resolves when all `ports` of `host` are free. Throws `port-in-use`, in one line, when one stays taken. */
export async function awaitFreePorts(host: string, ports: readonly number[]): Promise<void> {
  const deadline = performance.now() + WAIT_MS;
  for (const port of ports) {
    // After any other failure than a taken port, the node itself reports the failure.
    while ((await listenError(host, port))?.code === "EADDRINUSE") {
      if (performance.now() > deadline) {
        throw new RaftLiteError(
          "port-in-use",
          `port ${port} is in use: stop what listens there, or choose another first port with --port`,
        );
      }
      await sleep(RETRY_MS);
    }
  }
}

/** Listens at a port for a moment. Resolves with null when that is possible. */
export async function listenError(host: string, port: number): Promise<NodeJS.ErrnoException | null> {
  const server = createServer();
  try {
    await once(server.listen({ host, port, exclusive: true }), "listening");
    await once(server.close(), "close");
    return null;
  } catch (error) {
    return error as NodeJS.ErrnoException;
  }
}
