import { describe, expect, it } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { readConfig } from "../../../worker/config/config.ts";
import type { Settings } from "../../../worker/config/settings.ts";
import { LOCATIONS } from "../../../worker/platform/locations.ts";

const SECRET = "s".repeat(32);

describe("a configuration", () => {
  it("the default configuration is three Durable Objects with a 500 ms heartbeat", () => {
    expect(readConfig({})).toEqual({
      nodes: ["A", "B", "C"].map((id) => ({ id, url: null, location: null })),
      replacements: new Map(),
      timings: { heartbeatMs: 500, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 4000 },
      quiesceAfterMs: 10_000,
      isQuiesceAfterSet: false,
      quota: 4.5e9,
      electionPriority: "normal",
      url: null,
      allowOrigins: [],
      hostNames: [],
      log: "text",
      chaos: false,
      secret: undefined,
      token: undefined,
    });
  });

  it("RAFT_NODES accepts an IP address if RAFT_URL has one too, as under wrangler dev", () => {
    const RAFT_NODES = "A=do,C=http://127.0.0.1:8002";
    const settings = { RAFT_NODES, RAFT_SECRET: SECRET, RAFT_URL: "http://127.0.0.1:8787" };
    expect(readConfig(settings).nodes[1]).toMatchObject({ id: "C", url: "http://127.0.0.1:8002" });
  });

  it("RAFT_REPLACE maps new nodes to the nodes that they replace", () => {
    const RAFT_NODES = "A=do,B=do,D=do";
    expect(readConfig({ RAFT_NODES, RAFT_REPLACE: "D=C" }).replacements).toEqual(new Map([["D", "C"]]));
    for (const RAFT_REPLACE of ["E=C", "D=D", "D"])
      expect(() => readConfig({ RAFT_NODES, RAFT_REPLACE })).toThrow(/RAFT_REPLACE/);
  });

  it("`readConfig` parses location hints and the URLs of external nodes", () => {
    const { nodes, url } = readConfig({
      RAFT_NODES: " A=do, B=do,C=HTTPS://node.example/raft/ ",
      RAFT_LOCATIONS: "A=weur,B=apac-ne",
      RAFT_URL: "https://edge.example/",
      RAFT_SECRET: SECRET,
    });
    expect(nodes).toEqual([
      { id: "A", url: null, location: "weur" },
      { id: "B", url: null, location: "apac-ne" },
      { id: "C", url: "https://node.example/raft", location: null },
    ]);
    expect(url).toBe("https://edge.example");
  });

  it("`readConfig` parses RAFT_QUIESCE_AFTER and RAFT_ELECTION_PRIORITY", () => {
    const given = readConfig({ RAFT_QUIESCE_AFTER: "off", RAFT_ELECTION_PRIORITY: "low" });
    expect(given).toMatchObject({ quiesceAfterMs: 0, electionPriority: "low" });
    expect(readConfig({ RAFT_QUIESCE_AFTER: "60000" }).quiesceAfterMs).toBe(60_000);
  });

  it("`readConfig` parses RAFT_ALLOW_ORIGIN and RAFT_HOST_NAME", () => {
    const given = { RAFT_ALLOW_ORIGIN: "https://a.example, https://b.example", RAFT_HOST_NAME: "raft.lan" };
    expect(readConfig(given)).toMatchObject({
      allowOrigins: ["https://a.example", "https://b.example"],
      hostNames: ["raft.lan"],
    });
    expect(() => readConfig({ RAFT_ALLOW_ORIGIN: "" })).toThrow(/^RAFT_ALLOW_ORIGIN is empty/);
  });

  it("RAFT_LOCATIONS accepts every Cloudflare location hint", () => {
    for (const where of LOCATIONS) {
      expect(readConfig({ RAFT_LOCATIONS: `B=${where}` }).nodes[1]?.location).toBe(where);
    }
  });

  it.each<[Settings, Record<string, number | boolean>]>([
    [{ RAFT_HEARTBEAT: "100" }, { heartbeatMs: 100, electionTimeoutMinMs: 2000 }],
    [{ RAFT_HEARTBEAT: "1000" }, { heartbeatMs: 1000, electionTimeoutMinMs: 4000 }],
    [{ RAFT_ELECTION_TIMEOUT: "300-600" }, { heartbeatMs: 100, electionTimeoutMaxMs: 600 }],
    [{ RAFT_HEARTBEAT: "50", RAFT_ELECTION_TIMEOUT: "150-300" }, { heartbeatMs: 50 }],
    [{ RAFT_LAB_TIMING: "1" }, { heartbeatMs: 50, electionTimeoutMinMs: 150, waitsToFound: true }],
    [
      { RAFT_LAB_TIMING: "1", RAFT_HEARTBEAT: "100" },
      { electionTimeoutMinMs: 300, waitsToFound: true },
    ],
  ])("`readConfig` derives the remaining timings from %o", (settings, timings) => {
    expect(readConfig(settings).timings).toMatchObject(timings);
  });

  it.each<[string, Settings, RegExp]>([
    [
      "RAFT_QUIESCE_AFTER with a unit",
      { RAFT_QUIESCE_AFTER: "10s" },
      /^RAFT_QUIESCE_AFTER: "10s" is invalid; use milliseconds/,
    ],
    [
      "a quota that is not a size",
      { RAFT_QUOTA: "much" },
      /^RAFT_QUOTA: "much" is not a valid size; use a value such as 10GB/,
    ],
    [
      "a quota too large for a Durable Object",
      { RAFT_QUOTA: "10GB" },
      /^RAFT_QUOTA: "10GB" is out of range.* and 9 GB$/,
    ],
    [
      "RAFT_QUIESCE_AFTER of 0",
      { RAFT_QUIESCE_AFTER: "0" },
      /^RAFT_QUIESCE_AFTER: "0" is not an integer from 1/,
    ],
    [
      "an unknown priority",
      { RAFT_ELECTION_PRIORITY: "high" },
      /^RAFT_ELECTION_PRIORITY: "high" is invalid; use normal/,
    ],
    ["an empty node list", { RAFT_NODES: " , " }, /^RAFT_NODES is empty: use, for example,/],
    ["a node without `=`", { RAFT_NODES: "A" }, /^RAFT_NODES: "A" is not ID=VALUE: use, for example,/],
    ["a node with an empty value", { RAFT_NODES: "A=do,B=" }, /^RAFT_NODES: "B=" is not ID=VALUE/],
    ["a duplicate node id", { RAFT_NODES: "A=do,A=do" }, /^RAFT_NODES lists node A twice/],
    [
      "the route name `status` as an id",
      { RAFT_NODES: "status=do" },
      /^RAFT_NODES: the id "status" is reserved as a route name/,
    ],
    [
      "the route name `chaos` as an id",
      { RAFT_NODES: "A=do,chaos=do" },
      /^RAFT_NODES: the id "chaos" is reserved as a route name/,
    ],
    ["a bad id", { RAFT_NODES: "a.b=do" }, /^RAFT_NODES: the id "a\.b" must be 1 to 32 characters from/],
    [
      "a node that is neither `do` nor a URL",
      { RAFT_NODES: "A=durable" },
      /^RAFT_NODES: "A=durable" is neither "do" nor a URL/,
    ],
    [
      "a bad URL",
      { RAFT_NODES: "A=do,B=http://:1" },
      /^RAFT_NODES: B: "http:\/\/:1" is not a valid base URL: the host is missing/,
    ],
    [
      "a URL with a password",
      { RAFT_NODES: "A=do,B=https://me:pa55@h:1" },
      /^RAFT_NODES: B: "https:\/\/…@h:1" is not a valid base URL/,
    ],
    [
      "a password without a scheme",
      { RAFT_NODES: "A=do,B=me:pa55@h:1" },
      /^RAFT_NODES: "B=…@h:1" is neither/,
    ],
    [
      "a misspelt name",
      { RAFT_TOKENS: "t0ken" } as Settings,
      /^unknown setting RAFT_TOKENS; expected one of RAFT_NODES, /,
    ],
    [
      "RAFT_TOKEN in lower case",
      { raft_token: "t0ken" } as Settings,
      /^unknown setting raft_token: use RAFT_TOKEN$/,
    ],
    ["RAFT_SECRET spelt with a hyphen", { "RAFT-SECRET": "s" } as Settings, /: use RAFT_SECRET$/],
    ["a token with a blank behind its name", { "Raft_Token ": "t0ken" } as Settings, /: use RAFT_TOKEN$/],
    ["a token of the Secrets Store in lower case", { raft_token: {} } as Settings, /: use RAFT_TOKEN$/],
    ["RAFT_QUOTA in mixed case", { Raft_Quota: "1GB" } as Settings, /: use RAFT_QUOTA$/],
    ["an ftp URL", { RAFT_NODES: "A=do,B=ftp://h" }, /the scheme must be http or https, not ftp:\/\//],
    [
      "one URL twice",
      { RAFT_NODES: "A=do,B=http://h,C=http://h/" },
      /^RAFT_NODES: B and C have the same URL/,
    ],
    [
      "ten nodes",
      { RAFT_NODES: "0123456789".replace(/./g, "n$&=do,") },
      /^RAFT_NODES lists 10 nodes, but the maximum is 9/,
    ],
    [
      "no Durable Object among the nodes",
      { RAFT_NODES: "C=http://h:1", RAFT_SECRET: SECRET },
      /^RAFT_NODES: none of the nodes is a Durable Object/,
    ],
    [
      "an external node without RAFT_SECRET",
      { RAFT_NODES: "A=do,C=http://h:1" },
      /^RAFT_NODES: node C is external.*set the same RAFT_SECRET/,
    ],
    [
      "an IP address, which a deployed Worker cannot call",
      { RAFT_NODES: "A=do,C=http://203.0.113.5:8000", RAFT_SECRET: SECRET, RAFT_URL: "https://edge.example" },
      /^RAFT_NODES: Workers cannot connect to IP addresses; use a hostname for node C, not http:\/\/203/,
    ],
    [
      "an unknown location hint",
      { RAFT_LOCATIONS: "A=mars" },
      /^RAFT_LOCATIONS: invalid location "mars" for node A; expected one of wnam enam/,
    ],
    [
      "the location of an unlisted node",
      { RAFT_LOCATIONS: "D=weur" },
      /^RAFT_LOCATIONS: node D is not in RAFT_NODES/,
    ],
    [
      "a location hint for an external node",
      { RAFT_NODES: "A=do,C=http://h:1", RAFT_SECRET: SECRET, RAFT_LOCATIONS: "C=weur" },
      /^RAFT_LOCATIONS: node C is not a Durable Object/,
    ],
    ["a non-numeric heartbeat", { RAFT_HEARTBEAT: "fast" }, /^RAFT_HEARTBEAT: "fast" is not an integer/],
    [
      "an election timeout that is not a range",
      { RAFT_ELECTION_TIMEOUT: "500" },
      /^RAFT_ELECTION_TIMEOUT: "500" is invalid; use MIN-MAX/,
    ],
    [
      "a reversed election timeout range",
      { RAFT_ELECTION_TIMEOUT: "900-300" },
      /^RAFT_ELECTION_TIMEOUT 900-300: MIN must be less than MAX/,
    ],
    [
      "an election timeout below three heartbeats",
      { RAFT_HEARTBEAT: "500", RAFT_ELECTION_TIMEOUT: "600-900" },
      /^RAFT_ELECTION_TIMEOUT 600-900 with RAFT_HEARTBEAT 500: MIN must be at least 3 heartbeats \(1500 ms\)/,
    ],
    [
      "an invalid RAFT_URL",
      { RAFT_URL: "edge.example?x" },
      /^RAFT_URL: "edge\.example\?x" is not a valid base URL/,
    ],
    ["an unknown log format", { RAFT_LOG: "xml" }, /^RAFT_LOG: "xml" is not one of text, json, verbose/],
    ["an invalid RAFT_CHAOS", { RAFT_CHAOS: "yes" }, /^RAFT_CHAOS: "yes" is not one of 0, 1/],
    [
      "a number instead of a string",
      { RAFT_HEARTBEAT: 500 as unknown as string },
      /^RAFT_HEARTBEAT must be a string: put its value in quotes/,
    ],
    ["an empty secret", { RAFT_SECRET: "" }, /RAFT_SECRET is empty/],
    ["an empty token", { RAFT_TOKEN: "" }, /RAFT_TOKEN is empty/],
    ["control characters", { RAFT_LOG: "\u001b[2J" }, /^RAFT_LOG: "\\u001b\[2J" is not one of/],
  ])("`readConfig` rejects a bad setting and explains the fix: %s", (_, settings, message) => {
    const error = thrownBy(() => readConfig(settings));
    expect(error).toBeInstanceOf(RaftLiteError);
    expect(error).toMatchObject({ code: "bad-configuration", status: 500, details: { outcome: "none" } });
    expect((error as Error).message).toMatch(message);
    expect((error as Error).message).not.toContain("\n");
  });

  it("a configuration error never includes a secret, even an invalid one", () => {
    for (const settings of [{ RAFT_SECRET: "hush hush" }, { RAFT_TOKEN: "hush hush" }]) {
      expect(String(thrownBy(() => readConfig(settings)))).not.toContain("hush");
    }
  });
});

function thrownBy(work: () => unknown): unknown {
  try {
    work();
  } catch (error) {
    return error;
  }
  throw new Error("nothing was thrown");
}
