import { once } from "node:events";
import { createServer } from "node:net";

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
