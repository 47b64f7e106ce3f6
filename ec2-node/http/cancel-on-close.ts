import type { Socket } from "node:net";

/** One listener serves all pipelined responses of a connection. */
const openReaders = new WeakMap<Socket, Set<ReadableStreamDefaultReader>>();

/**
 * Cancels a response's stream when its connection closes. Node 22 does not tell a response that waits behind another, and an
 * open list holds back the store's compaction.
 */
export function cancelOnClose(socket: Socket, reader: ReadableStreamDefaultReader): void {
  if (socket.destroyed) {
    cancel(reader);
    return;
  }
  const readers = openReaders.get(socket) ?? new Set();
  if (!openReaders.has(socket)) {
    openReaders.set(socket, readers);
    socket.once("close", () => readers.forEach(cancel));
  }
  readers.add(reader);
  const forget = () => readers.delete(reader);
  reader.closed.then(forget, forget);
}

function cancel(reader: ReadableStreamDefaultReader): void {
  reader.cancel().catch(() => undefined);
}
