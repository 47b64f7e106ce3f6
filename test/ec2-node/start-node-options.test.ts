import { expect, test } from "vitest";
import { readStartNodeOptions } from "../../ec2-node/start-node-options.ts";

const REQUIRED = { id: "A", dataDir: "data" };

test.each([
  [{ peer: ["B=127.0.0.1:9002"] }, 'startNode has no option "peer"; use peers'],
  [{ tokenFile: "token" }, "use secret, token or tls"],
  [{ timings: { heartbeat: 50 } }, "use heartbeatMs"],
  [{ tls: { certFile: "node.pem", keyFile: "key.pem", ca: "ca.pem" } }, "caFile and optional"],
  [{ id: 1 }, 'id must be a string, such as "A"'],
  [{ port: "9001" }, 'port: "9001" is a string; pass a number'],
  [{ peers: "127.0.0.1:9002" }, 'peers must be an array of strings, such as ["B=HOST:PORT"]'],
  [{ peers: [{ id: "B", url: "http://127.0.0.1:9002" }] }, "peers must be an array of strings"],
  [{ peers: { B: "127.0.0.1:9002" } }, "peers must be an array of strings"],
  [{ join: "127.0.0.1:9002" }, "join must be an array of strings"],
  [{ allowOrigins: "https://tools.example" }, "allowOrigins must be an array of strings"],
  [{ hostNames: "raft.example" }, "hostNames must be an array of strings"],
])("`startNode` refuses %j, and names the right form", (options, message) => {
  expect(() => readStartNodeOptions({ ...REQUIRED, ...(options as object) })).toThrow(message);
});

test("`startNode` refuses a function, and ignores an undefined option", () => {
  expect(() => readStartNodeOptions((() => REQUIRED) as never)).toThrow("takes an options object");
  expect(readStartNodeOptions({ ...REQUIRED, ...({ peer: undefined } as object) }).id).toBe("A");
  const tls = { certFile: "node.pem", keyFile: "key.pem", ca: undefined };
  const timings = { heartbeat: undefined } as object;
  expect(readStartNodeOptions({ ...REQUIRED, tls, timings }).id).toBe("A");
});
