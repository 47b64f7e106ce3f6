import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { onTestFinished } from "vitest";

/** A load balancer that passes bytes on unread, and takes `ports` in turn for new connections. */
export async function tcpBalancer(ports: readonly number[]) {
  const pairs: { readonly near: Socket; readonly far: Socket }[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port: ports[pairs.length % ports.length]!, noDelay: true });
    pairs.push({ near, far });
    for (const socket of [near, far])
      socket.on("error", () => undefined).on("close", () => [near.destroy(), far.destroy()]);
    near.pipe(far).pipe(near);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    server.close();
    for (const { near } of pairs) near.destroy();
  });
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    pairs,
    /** The connections that are open now lose their requests, their responses or both, as if a firewall had forgotten them. */
    hang(lost: "requests" | "responses" | "both"): void {
      for (const { near, far } of pairs) {
        if (lost !== "responses") near.unpipe(far).resume();
        if (lost !== "requests") far.unpipe(near).resume();
      }
    },
  };
}
