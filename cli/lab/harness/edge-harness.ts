import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { ChaosAction } from "../../../shared/protocol/chaos.ts";
import { packageModule } from "../../package-files.ts";
import { requestJson } from "../../support/cluster/http-json.ts";
import { failure } from "../../support/cluster/reply-text.ts";
import { quoted } from "../../support/terminal/shell-text.ts";
import type { HarnessEvents, LabHarness } from "./harness.ts";
import { IDS } from "./harness.ts";
import { reservePorts } from "./ports.ts";
import type { ShellRun } from "./shell-run.ts";
import { runInShell } from "./shell-run.ts";

const READY_WITHIN_MS = 60_000;
const CHAOS_TIMEOUT_MS = 20_000;

/**
 * The wrangler configuration. It is like that of `npm run dev`, but the cluster never becomes quiet, and the
 * first election waits for an election timeout.
 */
const CONFIGURATION = {
  name: "raft-lite-lab",
  main: "worker.js",
  compatibility_date: "2026-10-01",
  compatibility_flags: ["enable_request_signal", "request_signal_passthrough"],
  durable_objects: { bindings: [{ name: "RAFT", class_name: "RaftObject" }] },
  migrations: [{ tag: "v1", new_sqlite_classes: ["RaftObject"] }],
  vars: {
    RAFT_NODES: IDS.map((id) => `${id}=do`).join(","),
    RAFT_LAB_TIMING: "1",
    RAFT_HEARTBEAT: "100",
    RAFT_ELECTION_TIMEOUT: "500-1000",
    RAFT_QUIESCE_AFTER: "off",
    RAFT_CHAOS: "1",
  },
};

/** Turns off wrangler's network requests and tracing, as scripts/dev.ts does. */
const ENVIRONMENT = {
  NO_COLOR: "1",
  FORCE_COLOR: "0",
  WRANGLER_SEND_METRICS: "false",
  WRANGLER_HIDE_BANNER: "true",
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
  X_LOCAL_OBSERVABILITY: "false",
  X_LOCAL_EXPLORER: "false",
};

/** Runs the nodes as Durable Objects under `wrangler dev`. Throws `no-wrangler` if wrangler is not installed or does not start. */
export async function openEdgeHarness(scratch: string, events: HarnessEvents): Promise<LabHarness> {
  const { ports, release } = await reservePorts(1);
  const port = ports[0]!;
  writeProject(scratch);
  const wrangler = await startWrangler(scratch, port, events);
  for (const id of IDS) events.ran(id, `npx wrangler dev --ip ${LOCAL_HOST} --port ${port}`);
  const urlOf = (id: string) => `http://${LOCAL_HOST}:${port}/${id}`;
  const cause = async (id: string, action: ChaosAction) => {
    const request = { method: "POST", timeoutMs: CHAOS_TIMEOUT_MS } as const;
    const reply = await requestJson(`${urlOf(id)}/chaos/${action}`, request);
    if (reply.status !== 200) throw failure(urlOf(id), reply);
  };
  return {
    urlOf,
    start: (id) => cause(id, "start"),
    crash: (id) => cause(id, "stop"),
    async isolate(ids) {
      await Promise.all(IDS.map((id) => cause(id, ids.includes(id) ? "cut" : "reconnect")));
    },
    async close() {
      wrangler.signal("SIGKILL");
      await wrangler.ended;
      release();
    },
  };
}

function writeProject(directory: string): void {
  const entry = packageModule("exports/worker");
  const lines = [
    'import { DurableObject } from "cloudflare:workers";',
    `import { createRaftObject, createRaftWorker } from ${JSON.stringify(entry)};`,
    "export class RaftObject extends createRaftObject(DurableObject) {}",
    "export default createRaftWorker();",
  ];
  writeFileSync(join(directory, CONFIGURATION.main), lines.join("\n"));
  writeFileSync(join(directory, "wrangler.json"), JSON.stringify(CONFIGURATION));
}

async function startWrangler(cwd: string, port: number, events: HarnessEvents): Promise<ShellRun> {
  const program = [process.execPath, findWrangler()].map(quoted).join(" ");
  const ready = Promise.withResolvers<null>();
  let lastError = "";
  const tree = runInShell(
    `${program} dev --ip ${LOCAL_HOST} --port ${port} --inspector-port 0`,
    { cwd, env: { ...process.env, ...ENVIRONMENT } },
    (line) => {
      const id = /^\[(?:Node|Leader) (\w+)\]/.exec(line)?.[1];
      if (id !== undefined) events.printed(id, line);
      else if (line.includes("Ready on")) ready.resolve(null);
      else if (/error/i.test(line)) lastError ||= `: ${line.trim()}`;
    },
  );
  const problem = await Promise.race([
    ready.promise,
    tree.ended,
    sleep(READY_WITHIN_MS, "timed out", { ref: false }),
  ]);
  if (problem === null) return tree;
  tree.signal("SIGKILL");
  await tree.ended;
  throw new RaftLiteError("no-wrangler", `wrangler dev did not start (${problem})${lastError}`);
}

function findWrangler(): string {
  try {
    const paths = [import.meta.dirname, process.cwd()];
    const manifest = createRequire(import.meta.url).resolve("wrangler/package.json", { paths });
    return join(dirname(manifest), "bin/wrangler.js");
  } catch (cause) {
    throw new RaftLiteError(
      "no-wrangler",
      "--edge requires wrangler; see docs/start/lab.md for the install command",
      {
        cause,
      },
    );
  }
}
