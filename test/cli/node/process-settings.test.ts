import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { NodeFlags } from "../../../cli/node/process-settings.ts";
import { readProcessSettings } from "../../../cli/node/process-settings.ts";
import { errorLine } from "../../../cli/support/terminal/output.ts";
import { isUsageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "raft-lite-options-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const flags: NodeFlags = { id: "A", port: "8000", log: "text" };
const read = (changes: Partial<NodeFlags>, env: { RAFT_SECRET?: string } = {}) =>
  readProcessSettings({ ...flags, ...changes }, env);

function fileOf(name: string, content: string): string {
  const file = join(directory, name);
  writeFileSync(file, content);
  return file;
}

test("the flags used in the student lab assignment are enough to configure a node", () => {
  expect(read({ peers: ["http://172.31.20.250:8001,http://172.31.16.147:8002"] })).toEqual({
    id: "A",
    port: 8000,
    clientPort: null,
    host: "0.0.0.0",
    isProtected: true,
    peers: [
      { id: null, address: "http://172.31.20.250:8001" },
      { id: null, address: "http://172.31.16.147:8002" },
    ],
    dataDirectory: join(".raft-lite", "A"),
    joins: null,
    quota: null,
    traceDirectory: join(".raft-lite", "A", "trace"),
    advertise: null,
    timings: { heartbeatMs: 100, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 1000 },
    quiesceAfterMs: 0,
    electionPriority: "normal",
    secret: null,
    token: null,
    allowOrigins: [],
    hostNames: [],
    verbose: false,
    logFormat: "text",
    logLevel: "info",
  });
});

test.each<[Partial<NodeFlags>, string | null]>([
  [{ dataDir: "d" }, join("d", "trace")],
  [{ dataDir: "d", trace: "t" }, "t"],
  [{ trace: "off" }, null],
  [{ trace: "./off" }, "./off"],
])("with the flags %j, the trace directory is %s", (changes, expected) => {
  expect(read(changes).traceDirectory).toBe(expected);
});

test("--quota takes a size", () => {
  expect(read({ quota: "10GB" }).quota).toBe(10e9);
  expect(() => read({ quota: "ten" })).toThrow(
    /^--quota: "ten" is not a valid size; use a value such as 10GB/,
  );
  expect(() => read({ quota: "10kB" })).toThrow(/^--quota: "10kB" is out of range; it must be between 1 MB/);
});

test("without --peers a node has no peers", () => {
  expect(read({}).peers).toEqual([]);
});

test("--allow-origin and --host-name can be repeated and accept comma-separated lists", () => {
  const allowOrigin = ["https://a.example/,http://localhost:3000", "https://b.example"];
  expect(read({ allowOrigin, hostName: ["raft.example, raft.lan"] })).toMatchObject({
    allowOrigins: ["https://a.example", "http://localhost:3000", "https://b.example"],
    hostNames: ["raft.example", "raft.lan"],
  });
  expect(() => read({ allowOrigin: ["*"] })).toThrow(
    /^--allow-origin: "\*" would allow requests from any site/,
  );
  expect(() => read({ hostName: ["http://raft.example"] })).toThrow(
    /^--host-name: .* is not a valid host name/,
  );
});

describe("timings", () => {
  const timings = (changes: Partial<NodeFlags>) => {
    const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs } = read(changes).timings;
    return [heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs];
  };
  test.each<[string, Partial<NodeFlags>, number[]]>([
    ["--lab-timing alone", { labTiming: true }, [50, 150, 300]],
    ["a short heartbeat leaves the election timeout alone", { heartbeat: "20" }, [20, 500, 1000]],
    ["a long heartbeat raises the election timeout", { heartbeat: "1000" }, [1000, 5000, 10_000]],
    ["a short election timeout shortens the heartbeat", { electionTimeout: "150-300" }, [50, 150, 300]],
    ["both flags given", { heartbeat: "50", electionTimeout: "300-301" }, [50, 300, 301]],
    ["--heartbeat overrides --lab-timing", { labTiming: true, heartbeat: "30" }, [30, 150, 300]],
  ])("the timing flags set the heartbeat and election timeout: %s", (_name, changes, expected) => {
    expect(timings(changes)).toEqual(expected);
  });

  test("only --lab-timing makes a new cluster wait for an election timeout before its first election", () => {
    expect(read({ electionTimeout: "150-300" }).timings.waitsToFound).toBeUndefined();
    for (const times of [{}, { heartbeat: "30" }, { electionTimeout: "500-1000" }])
      expect(read({ labTiming: true, ...times }).timings.waitsToFound).toBe(true);
  });
});

test("quiescence and low election priority are enabled only by their flags", () => {
  expect(read({ quiesceAfter: "10000", electionPriority: "low" })).toMatchObject({
    quiesceAfterMs: 10_000,
    electionPriority: "low",
  });
  expect(read({ quiesceAfter: "off" }).quiesceAfterMs).toBe(0);
});

describe("a secret", () => {
  test("a secret or token is read from its file without the trailing newline", () => {
    expect(read({ secretFile: fileOf("secret", "s3cret\r\n") }).secret).toBe("s3cret");
    expect(read({ tokenFile: fileOf("token", "t0ken\n") }).token).toBe("t0ken");
  });

  test("the secret is read from RAFT_SECRET, and --secret-file takes precedence", () => {
    expect(read({}, { RAFT_SECRET: "env" }).secret).toBe("env");
    expect(read({ secretFile: fileOf("secret", "file") }, { RAFT_SECRET: "env" }).secret).toBe("file");
  });

  test.each([
    ["an unreadable file", () => read({ secretFile: join(directory, "missing") }), "ENOENT"],
    ["a directory", () => read({ tokenFile: directory }), "EISDIR"],
    ["an empty file", () => read({ secretFile: fileOf("empty", "\n") }), "is empty"],
    ["an empty variable", () => read({}, { RAFT_SECRET: "" }), "RAFT_SECRET is empty"],
    ["two lines", () => read({ secretFile: fileOf("two", "a\nb\n") }), "one line"],
    ["a control character", () => read({}, { RAFT_SECRET: "a\u0000b" }), "one line"],
  ])("a secret is rejected: %s", (_name, act, reason) => {
    const error = thrown(act);
    expect(error).toBeInstanceOf(RaftLiteError);
    expect(isUsageError(error)).toBe(false);
    expect(String(error)).toContain(reason);
  });
});

describe("an invalid flag gives a one-line usage error that names the flag", () => {
  test.each<[string, Partial<NodeFlags>]>([
    ["--id", { id: "../x" }],
    ["--id", { id: "" }],
    ["--id", { id: "a".repeat(33) }],
    ["--id", { id: "raft" }],
    ["--id", { id: "A\n" }],
    ["--port", { port: "65536" }],
    ["--port", { port: "-1" }],
    ["--port", { port: "8e3" }],
    ["--port", { port: "" }],
    ["--port", { port: "80.5" }],
    ["--host", { host: "" }],
    ["--host", { host: "http://h" }],
    ["--host", { host: "h:8000" }],
    ["--peers", { peers: [""] }],
    ["--advertise", { advertise: "http://h:1/?x" }],
    ["--advertise", { advertise: "h" }],
    ["--heartbeat", { heartbeat: "0" }],
    ["--heartbeat", { heartbeat: "1.5" }],
    ["--heartbeat", { heartbeat: "99999999" }],
    ["--election-timeout", { electionTimeout: "500" }],
    ["--election-timeout", { electionTimeout: "1000-500" }],
    ["--election-timeout", { electionTimeout: "500-500" }],
    ["--election-timeout", { electionTimeout: "1-2" }],
    ["--election-timeout", { electionTimeout: "-500-1000" }],
    ["--election-timeout", { electionTimeout: "500-1000", heartbeat: "167" }],
    ["--quiesce-after", { quiesceAfter: "" }],
    ["--quiesce-after", { quiesceAfter: "0" }],
    ["--quiesce-after", { quiesceAfter: "10s" }],
    ["--quiesce-after", { quiesceAfter: "86400001" }],
    ["--election-priority", { electionPriority: "" }],
    ["--election-priority", { electionPriority: "LOW" }],
    ["--log", { log: "xml" }],
    ["--data-dir", { dataDir: "" }],
    ["--trace", { trace: "" }],
  ])("an invalid %s gives a one-line usage error that names the flag: %j", (flag, changes) => {
    const error = thrown(() => read(changes));
    expect(isUsageError(error)).toBe(true);
    expect(String(error)).toContain(flag);
    expect(errorLine(error)).not.toContain("\n");
  });
});

function thrown(act: () => unknown): unknown {
  try {
    act();
  } catch (error) {
    return error;
  }
  throw new Error("nothing was thrown");
}

test("--join accepts several addresses, and combines with --replace and --learner", () => {
  const read = (flags: Partial<NodeFlags>) =>
    readProcessSettings({ id: "D", port: "8003", host: "127.0.0.1", log: "text", ...flags }, {});
  expect(read({ join: ["http://127.0.0.1:8000,127.0.0.1:8001"], replace: "B" })).toMatchObject({
    peers: [{ address: "http://127.0.0.1:8000" }, { address: "http://127.0.0.1:8001" }],
    joins: { replaces: "B" },
  });
  expect(read({ join: ["127.0.0.1:8000"], learner: true }).joins).toEqual({ stays: true });
  const own = read({ join: ["127.0.0.1:8000"], replace: "D", learner: true });
  expect(own.joins).toEqual({ replaces: "D", stays: true });
  for (const [flags, message] of [
    [{ join: ["127.0.0.1:8000"], peers: ["127.0.0.1:8001"] }, /--join and --peers cannot be combined: /],
    [{ replace: "B" }, /--replace needs --join/],
    [{ learner: true }, /--learner needs --join/],
    [{ join: ["127.0.0.1:8000"], replace: "B", learner: true }, /a learner cannot replace a voter/],
    [{ join: ["nowhere"] }, /--join: /],
    [{ join: ["127.0.0.1:8003"] }, /--join does not list any other node/],
  ] as const)
    expect(() => read(flags)).toThrow(message);
});

test.each(["raft_secret", "RAFT_SECRET_FILE", "RAFT_TOKEN", "raft_token", "RAFT_TLS_CERT", "RAFT_TLS_CA"])(
  "the variable %s, which looks like a security setting but is never read, is rejected",
  (name) => {
    expect(() => read({}, { [name]: "swordfish" })).toThrow(`environment variable ${name} is not recognized`);
  },
);

test("an unsupported variable such as RAFT_TOKEN is ignored if the secret or token is also set correctly", () => {
  const env = {
    RAFT_SECRET: "swordfish",
    raft_secret: "other",
    RAFT_TOKEN: "other",
    RAFT_SECRET_PARAMETER: "/p",
  };
  expect(read({ tokenFile: fileOf("guarded", "t0ken") }, env)).toMatchObject({
    secret: "swordfish",
    token: "t0ken",
  });
});
