import { expect, test, vi } from "vitest";
import { nodeCommand } from "../../../cli/commands/node-command.ts";
import { nodeLine } from "../../../cli/node/node-line.ts";
import { dropVariables, namingVariables } from "../../../cli/node/node-variables.ts";
import type { NodeFlags } from "../../../cli/node/process-settings.ts";
import { readProcessSettings } from "../../../cli/node/process-settings.ts";

function parse(variables: Record<string, string>, typed = "") {
  for (const [name, value] of Object.entries({ RAFT_ID: "A", ...variables })) vi.stubEnv(name, value);
  return nodeCommand()
    .exitOverride()
    .action(() => {})
    .parse(typed.match(/\S+/g) ?? [], { from: "user" });
}

function read(variables: Record<string, string>, typed = "") {
  const command = parse(variables, typed);
  return namingVariables(command, () => readProcessSettings(command.opts<NodeFlags>(), process.env));
}

test.each(nodeCommand().options.map((option) => [option.long!, option] as const))(
  "the flag %s can be set by an environment variable",
  (flag, option) => {
    const name = `RAFT${flag.slice(1).replaceAll("-", "_").toUpperCase()}`;
    const value = flag === "--log-level" ? "notice" : "x,y";
    const typed = parse({}, option.required ? `${flag} ${value}` : flag).opts();
    expect(parse({ [name]: option.required ? value : "true" }).opts()).toEqual(typed);
  },
);

const [B, C] = ["http://10.0.0.2:8000", "http://10.0.0.3:8000"];
const only = (address: string) => [expect.objectContaining({ address })];

test.each<[Record<string, string>, string, object]>([
  [{ RAFT_PORT: "1", RAFT_PEERS: B }, `--port 2 --peers ${C}`, { port: 2, peers: only(C) }],
  [{ RAFT_PEERS: B }, `--join ${C}`, { peers: only(C), joins: {} }],
  [{ RAFT_PEERS: B, RAFT_AUTO_JOIN: "1" }, `--join ${C}`, { joins: {}, autoJoin: undefined }],
  [
    { RAFT_PEERS: `A=a:1,${B},${C}`, RAFT_JOIN: B },
    "--auto-join",
    { joins: null, autoJoin: { isListed: true } },
  ],
  [{ RAFT_JOIN: B, RAFT_REPLACE: "B", RAFT_LEARNER: "1" }, `--peers ${C}`, { peers: only(C), joins: null }],
  [
    { RAFT_JOIN: B, RAFT_PEERS: C, RAFT_REPLACE: "B" },
    "--learner",
    { peers: only(B), joins: { stays: true } },
  ],
  [{ RAFT_JOIN: B, RAFT_LEARNER: "1" }, "--replace B", { joins: { replaces: "B" } }],
  [{ RAFT_JOIN: B, RAFT_LEARNER: "1" }, "--replace A", { joins: { replaces: "A", stays: true } }],
  [{ RAFT_HEARTBEAT: "900" }, "--lab-timing", { timings: { heartbeatMs: 50 } }],
  [{ RAFT_HEARTBEAT: "900" }, "--election-timeout 600-900", { timings: { heartbeatMs: 100 } }],
  [{ RAFT_HEARTBEAT: "200" }, "--election-timeout 600-900", { timings: { heartbeatMs: 200 } }],
  [{ RAFT_CLIENT_PORT: "9000" }, "--port 9000", { port: 9000, clientPort: null }],
])("command-line flags override conflicting environment variables: %j, %s", (variables, typed, expected) => {
  expect(read(variables, typed)).toMatchObject(expected);
});

test.each<[Record<string, string>, object]>([
  [
    { RAFT_PEERS: "", RAFT_JOIN: B, RAFT_PORT: "", RAFT_VERBOSE: "" },
    { peers: only(B), port: 8000, verbose: false },
  ],
  [
    { RAFT_VERBOSE: "0", RAFT_LEARNER: "False" },
    { verbose: false, joins: null },
  ],
  [
    { RAFT_ID: "B ", RAFT_VERBOSE: "1 " },
    { id: "B", verbose: true },
  ],
  [{ RAFT_PORT: "tcp://10.96.0.7:8500" }, { port: 8000 }],
  [{ RAFT_LOG: "verbose" }, { verbose: true, logFormat: "text" }],
])("the environment variables %j are interpreted as intended", (variables, expected) => {
  expect(read(variables)).toMatchObject(expected);
});

test.each<[Record<string, string>, string]>([
  [{ RAFT_PORT: "eighty" }, 'RAFT_PORT: "eighty"'],
  [{ RAFT_VERBOSE: "maybe" }, 'RAFT_VERBOSE is "maybe"'],
  [{ RAFT_ID: "" }, "RAFT_ID is empty"],
  [{ RAFT_JOIN: "" }, "RAFT_JOIN is empty"],
  [{ RAFT_DATA_DIR: " " }, "RAFT_DATA_DIR is empty"],
  [{ RAFT_JOIN: B, RAFT_REPLACE: "D=B" }, 'RAFT_REPLACE: "D=B"'],
  [{ RAFT_TOKEN_FILE: "" }, "RAFT_TOKEN_FILE is empty"],
  [{ RAFT_PEERS: B, RAFT_JOIN: C }, "RAFT_JOIN and RAFT_PEERS"],
])("the error for an invalid environment variable names the variable: %j", (variables, words) => {
  expect(() => read(variables)).toThrow(words);
});

test("a suggested command line includes values from the environment, and unsets conflicting variables", () => {
  const command = parse({ RAFT_PEERS: B, RAFT_PORT: "9000" });
  expect(nodeLine(command, { "--peers": null })).toMatch(
    /^(env -u |set ")RAFT_PEERS.* node --id A --port 9000$/,
  );
  expect(nodeLine(command, { "--peers": null, "--join": B })).not.toContain("RAFT_PEERS");
});

test("`start` withholds node settings in environment variables from its nodes, and fails if one concerns security", () => {
  vi.stubEnv("RAFT_JOIN", B);
  vi.stubEnv("RAFT_SECRET", "swordfish");
  dropVariables(nodeCommand(), "start");
  expect([process.env.RAFT_JOIN, process.env.RAFT_SECRET]).toEqual([undefined, "swordfish"]);
  vi.stubEnv("RAFT_TOKEN_FILE", "token");
  expect(() => dropVariables(nodeCommand(), "start")).toThrow("start does not read RAFT_TOKEN_FILE");
});
