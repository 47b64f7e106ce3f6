import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";

/**
 * `relay.ts SOCKET`: run within a network namespace, it passes connections from a loopback port there to a socket file, and
 * prints that port's URL. So a program in the namespace reaches a server in the test's process.
 */

const server = createServer((near) => pipeline(near, connect(process.argv[2]!), near, () => {}));
server.listen(0, "127.0.0.1", () =>
  console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
);
