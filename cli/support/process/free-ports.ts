import { once } from "node:events";
import { createServer } from "node:net";

/** Tries to listen on a port. Resolves with the error, or with null on success. */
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
