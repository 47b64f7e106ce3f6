import { once } from "node:events";
import type { Server, Socket } from "node:net";
import { connect, createServer } from "node:net";

/** A port of 127.0.0.1, or the path of a Unix socket. */
type Address = number | string;

export interface Route {
  readonly from: Address;
  readonly to: Address;
  /** In each direction. */
  readonly delayMs: number;
}

/** Timers count whole milliseconds. Passing bytes on within half of one keeps the mean delay right. */
const EARLY_MS = 0.5;

/** Passes each connection on, with its bytes and its end delayed. It neither limits the bandwidth nor delays a handshake. */
export async function openRelay({ from, to, delayMs }: Route): Promise<Server> {
  const options = { noDelay: true, allowHalfOpen: true };
  const server = createServer(options, (caller) => {
    const callee = connect({ ...options, ...optionsOf(to) });
    pass(caller, callee, delayMs);
    pass(callee, caller, delayMs);
  });
  await once(server.listen(optionsOf(from)), "listening");
  return server;
}

function optionsOf(address: Address): { host: string; port: number } | { path: string } {
  return typeof address === "number" ? { host: "127.0.0.1", port: address } : { path: address };
}

function pass(source: Socket, target: Socket, delayMs: number): void {
  const queue: { readonly dueAt: number; readonly deliver: () => void }[] = [];
  const deliverDue = () => {
    for (let first = queue[0]; first !== undefined; first = queue[0]) {
      const leftMs = first.dueAt - performance.now();
      if (leftMs > EARLY_MS) return void setTimeout(deliverDue, Math.round(leftMs));
      queue.shift();
      first.deliver();
    }
  };
  const later = (deliver: () => void) => {
    if (queue.push({ dueAt: performance.now() + delayMs, deliver }) === 1) deliverDue();
  };
  source.on("data", (bytes) => later(() => target.write(bytes)));
  source.on("end", () => later(() => target.end()));
  source.on("error", () => later(() => target.destroy()));
}
