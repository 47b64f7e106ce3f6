import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { StartNodeOptions } from "../../ec2-node/start-node-options.ts";
import { readStartNodeOptions } from "../../ec2-node/start-node-options.ts";
import { labTimings } from "../../shared/replica/defaults.ts";

describe("invalid options are refused in one line", () => {
  const good = { id: "A", dataDir: "somewhere" };
  test.each<[string, object, string]>([
    ["no id", { id: undefined }, "wrong-usage"],
    ["an id with a space", { id: "a b" }, "wrong-usage"],
    ["an id that is a route's name", { id: "status" }, "wrong-usage"],
    ["no directory", { dataDir: undefined }, "wrong-usage"],
    ["an empty dataDir string", { dataDir: "" }, "wrong-usage"],
    ["a port out of range", { port: 65_536 }, "wrong-usage"],
    ["a fractional port", { port: 80.5 }, "wrong-usage"],
    ["a string as the port", { port: "8000" }, "wrong-usage"],
    ["a negative client port", { clientPort: -1 }, "wrong-usage"],
    ["one port for nodes and clients", { port: 9000, clientPort: 9000 }, "wrong-usage"],
    ["a URL as the host", { host: "http://x" }, "wrong-usage"],
    ["a peer without a port", { peers: ["host-without-port"] }, "wrong-usage"],
    ["one peer at two addresses", { peers: ["B=h:1", "B=h:2"] }, "wrong-usage"],
    ["a peer at this node's address", { port: 9000, peers: ["B=127.0.0.1:9000"] }, "wrong-usage"],
    ["an invalid advertised URL", { advertise: "nowhere" }, "wrong-usage"],
    ["an election timeout without a maximum", { timings: { electionTimeoutMinMs: 500 } }, "wrong-usage"],
    [
      "an election timeout whose maximum equals its minimum",
      { timings: { electionTimeoutMinMs: 500, electionTimeoutMaxMs: 500 } },
      "wrong-usage",
    ],
    ["a heartbeat of 0 ms", { timings: { heartbeatMs: 0 } }, "wrong-usage"],
    [
      "a heartbeat too slow for the election timeout",
      { timings: { heartbeatMs: 400, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 1000 } },
      "wrong-usage",
    ],
    ["a negative quiesceAfterMs", { quiesceAfterMs: -1 }, "wrong-usage"],
    ["a fractional quiesceAfterMs", { quiesceAfterMs: 0.5 }, "wrong-usage"],
    ["an unknown election priority", { electionPriority: "high" }, "wrong-usage"],
    ["a secret with a space", { secret: "two words" }, "bad-credential"],
    ["an origin without a scheme", { allowOrigins: ["tools.example"] }, "wrong-usage"],
    ["a host name with a port", { hostNames: ["raft.example:8000"] }, "wrong-usage"],
    ["`Token` instead of `token`", { Token: "t0ken" }, "wrong-usage"],
    ["`secretFile` instead of `secret`", { secretFile: "secret.txt" }, "wrong-usage"],
    ["an empty token", { token: "" }, "bad-credential"],
    ["an empty trace path", { trace: "" }, "wrong-usage"],
  ])("`startNode` rejects invalid options with a one-line error: %s", (_what, options, code) => {
    const read = () => readStartNodeOptions({ ...good, ...options } as StartNodeOptions);
    expect(read).toThrow(expect.objectContaining({ code, message: expect.not.stringContaining("\n") }));
    expect(read).toThrow(expect.objectContaining({ message: expect.not.stringContaining("--") }));
  });
});

describe("other options", () => {
  const read = (options: Partial<StartNodeOptions>) =>
    readStartNodeOptions({ id: "A", dataDir: "d", ...options });

  test("errors name `startNode`'s options, not command-line flags", () => {
    expect(() => read({ replace: "B" })).toThrow(/^replace needs join URL/);
    expect(() => read({ learner: true })).toThrow(/^learner needs join URL/);
  });

  test("`startNode`'s defaults match the CLI's, except for the network settings", () => {
    expect(read({})).toEqual({
      id: "A",
      port: 8000,
      clientPort: null,
      host: "127.0.0.1",
      peers: [],
      dataDirectory: "d",
      advertise: null,
      timings: { heartbeatMs: 100, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 1000 },
      quiesceAfterMs: 0,
      electionPriority: "normal",
      secret: null,
      token: null,
      isProtected: true,
      allowOrigins: [],
      hostNames: [],
      joins: null,
      quota: null,
      traceDirectory: join("d", "trace"),
    });
    expect(read({ trace: false }).traceDirectory).toBeNull();
    expect(read({ trace: "elsewhere" }).traceDirectory).toBe("elsewhere");
  });

  test("the peers option accepts every address format, and drops the node itself", () => {
    const peers = ["A=127.0.0.1:8000", "B=10.0.0.2:8000", "http://10.0.0.3:8000/C", "127.0.0.1:8000"];
    expect(read({ peers }).peers).toEqual([
      { id: "B", address: "http://10.0.0.2:8000" },
      { id: null, address: "http://10.0.0.3:8000/C" },
    ]);
    expect(read({ peers: [] }).peers).toEqual([]);
  });

  test("`startNode` accepts the `labTimings` preset as its timings, unchanged", () => {
    expect(read({ timings: labTimings }).timings).toEqual(labTimings);
  });

  test("omitted timings are derived from the given timings", () => {
    expect(read({ timings: { heartbeatMs: 200 } }).timings).toEqual({
      heartbeatMs: 200,
      electionTimeoutMinMs: 1000,
      electionTimeoutMaxMs: 2000,
    });
    expect(read({ timings: { electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 } }).timings).toEqual({
      heartbeatMs: 50,
      electionTimeoutMinMs: 150,
      electionTimeoutMaxMs: 300,
    });
  });
});
