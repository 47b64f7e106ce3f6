import { spawn } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { finished } from "node:stream/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { lockUntilExit } from "../cli/support/process/process-lock.ts";
import { firstWriteLines, quoted, removalLine } from "../cli/support/terminal/shell-text.ts";
import { terminalLine } from "../cli/support/terminal/terminal-line.ts";

/**
 * `npm run dev`: runs the cluster of wrangler.toml locally, with the chaos routes and with timings slow enough to watch.
 * Arguments are passed to `wrangler dev`, and override the settings here.
 */

const words = process.argv.slice(2);
const option = { type: "string" } as const;
const { values: given } = parseArgs({
  args: words,
  // Allow unknown options, because wrangler has more options than these and validates them itself.
  strict: false,
  options: { port: option, ip: option, "inspector-port": option, "persist-to": option },
});

const root = fileURLToPath(new URL("..", import.meta.url));
const port = Number(given.port ?? 8787);
const ip = String(given.ip ?? "127.0.0.1");
const state = resolve(root, String(given["persist-to"] ?? ".wrangler/state"));
await takePlaceOrExit();

/**
 * Whether the system has process groups, which are used to kill wrangler with its children. Windows has none, but there all
 * descendants exit with this process anyway.
 */
const hasGroups = process.platform !== "win32";

const child = spawn(
  process.execPath,
  [
    fileURLToPath(new URL("../node_modules/wrangler/bin/wrangler.js", import.meta.url)),
    "dev",
    ...(given.port === undefined ? ["--port", String(port)] : []),
    ...(given.ip === undefined ? ["--ip", ip] : []),
    ...(given["inspector-port"] === undefined ? ["--inspector-port", "0"] : []),
    "--show-interactive-dev-session=false",
    // Set the heartbeat and the election timeout only if the user gives neither. If the user gives one, the node derives a
    // matching value for the other.
    ...(words.some((word) => /RAFT_(HEARTBEAT|ELECTION_TIMEOUT):/.test(word))
      ? []
      : ["--var", "RAFT_HEARTBEAT:100", "--var", "RAFT_ELECTION_TIMEOUT:500-1000"]),
    // Enable the chaos routes by default. RAFT_CHAOS also makes the nodes log each command, in the format of the lab
    // assignment.
    ...(words.some((word) => word.includes("RAFT_CHAOS:"))
      ? []
      : ["--var", `RAFT_CHAOS:${process.env.RAFT_CHAOS?.trim() || 1}`]),
    ...words,
  ],
  {
    cwd: root,
    stdio: ["ignore", "pipe", "pipe"],
    // Give wrangler its own process group, so that it can be killed together with its children.
    detached: hasGroups,
    env: {
      ...process.env,
      // No metrics are sent, and no request data is fetched from Cloudflare.
      WRANGLER_SEND_METRICS: "false",
      WRANGLER_HIDE_BANNER: "true",
      CLOUDFLARE_CF_FETCH_ENABLED: "false",
      // Turn off wrangler's tracing, which makes an RPC between Durable Objects five to ten times slower.
      X_LOCAL_OBSERVABILITY: "false",
      X_LOCAL_EXPLORER: "false",
    },
  },
);

const guardFile = fileURLToPath(new URL("dev-guard.ts", import.meta.url));
const guard = hasGroups
  ? spawn(process.execPath, [guardFile, String(child.pid)], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    })
  : null;
guard?.stdin.on("error", () => undefined);

let isStopping = false;
function stop(): void {
  isStopping = true;
  child.kill();
}
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP", "SIGBREAK"]) process.on(signal, stop);
// Hide stderr during the stop, because esbuild prints a long trace when wrangler exits first.
child.stderr.on("data", (bytes: Buffer) => isStopping || process.stderr.write(bytes));
// Stop when npm exits, because npm does not forward signals. npm is the grandparent, with a shell in between.
const parent = process.ppid;
const isRunByNpm = process.env.npm_lifecycle_event === "dev";
const grandparent = isRunByNpm ? parentOf(parent) : null;
setInterval(() => {
  if (process.ppid !== parent || (isRunByNpm && parentOf(parent) !== grandparent)) stop();
}, 500).unref();
// Ignore wrangler's exit code after a requested stop, because it depends on timing.
child.on("exit", async (code) => {
  if (guard !== null) {
    endGroup();
    await new Promise((done) => guard.stdin.end("done\n", () => done(null)));
  }
  // Wait for wrangler's last output, which may say why it exited.
  await finished(child.stderr, { signal: AbortSignal.timeout(1000) }).catch(() => undefined);
  process.exit(isStopping ? 0 : (code ?? 1));
});

// The reader of a pipe, such as `head`, has exited.
process.stdout.on("error", () => stop());

let greeted = false;
for await (const line of createInterface({ input: child.stdout })) {
  const isLogLine = /^\[(Node|Leader) /.test(line);
  // Hide the page's polls: wrangler logs every request, and an open page sends fifteen a second.
  if (!isLogLine && /GET.*\/v1\/observe\b/.test(line)) continue;
  console.log(isLogLine ? terminalLine(process.stdout, line, performance.now()) : line);
  const url = /Ready on (http\S+)/.exec(line)?.[1];
  if (url === undefined || greeted) continue;
  greeted = true;
  void greet(url);
}

/** Returns a process's parent id, or null if the system has no /proc or the process has exited. */
function parentOf(pid: number): number | null {
  try {
    return Number(/^PPid:\s*(\d+)$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  } catch {
    return null;
  }
}

/** Kills wrangler's whole process group, because a killed wrangler leaves workerd running. */
function endGroup(): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  } catch {
    // No process is left.
  }
}

async function takePlaceOrExit(): Promise<void> {
  const isPortTaken = port > 0 && (await isTaken(port, ip));
  let isStateTaken: boolean;
  try {
    mkdirSync(state, { recursive: true });
    // Two workerd processes on one directory would run each node twice, and workerd does not prevent that.
    isStateTaken = !lockUntilExit(join(state, "raft-lite.lock"));
  } catch (error) {
    const line = devLine({ "--persist-to": "DIR" });
    console.error(
      `cannot use ${state} (${(error as Error).message}); choose a writable DIR and run: ${line}`,
    );
    process.exit(1);
  }
  if (!isPortTaken && !isStateTaken) return;
  let free = port + 1;
  while (isPortTaken && free < Math.min(port + 100, 65535) && (await isTaken(free, ip))) free++;
  const line = devLine({
    ...(isPortTaken && { "--port": String(free) }),
    ...(isStateTaken && { "--persist-to": `${state}-${isPortTaken ? free : port}` }),
  });
  console.error(
    isStateTaken
      ? `${state} is in use by another npm run dev; stop it, or start a second cluster with: ${line}`
      : `port ${port} is in use; stop the process that is using it, or choose a different port with: ${line}`,
  );
  process.exit(1);
}

/**
 * Returns this command line with some flags changed. npm forwards only the arguments after `--`. Windows gets npm.cmd,
 * because PowerShell strips the `--` for npm.ps1.
 */
function devLine(changes: Readonly<Record<string, string>>): string {
  const isChanged = (word = "") => Object.hasOwn(changes, word);
  const kept = words.filter((word, at) => !isChanged(word.split("=")[0]) && !isChanged(words[at - 1]));
  const npm = process.platform === "win32" ? "npm.cmd" : "npm";
  return [npm, "run", "dev", "--", ...kept, ...Object.entries(changes).flat()].map(quoted).join(" ");
}

async function greet(url: string): Promise<void> {
  const nodes = await nodesAt(url);
  if (nodes === null) return;
  const [first = "A", ...others] = nodes;
  console.log(`
Nodes:   ${[first, ...others].map((id) => `${url}/${id}`).join("  ")}
         ${url} routes to the leader
Web UI:  ${url}/
Try:     ${firstWriteLines(url, { raftLite: "npx raft-lite" }).join("\n         ")}
         curl ${quoted(`${url}/${others[0] ?? first}/status`)}
         curl -X POST ${quoted(`${url}/${first}/chaos/stop`)}
         (other actions: start, crash, cut, reconnect)
Reset:   press Ctrl+C, then run ${removalLine(state)}
`);
  for (const id of nodes) await reportFaults(id, `${url}/${id}/chaos`);
}

/** Injected faults are stored, so a node that was stopped or cut off in an earlier run still is. */
async function reportFaults(id: string, route: string): Promise<void> {
  const reply = await fetch(route).catch(() => null);
  const { stopped, cut } = ((await reply?.json().catch(() => null)) ?? {}) as Record<string, unknown>;
  const curl = (action: string) => `curl -X POST ${quoted(`${route}/${action}`)}`;
  if (stopped === true)
    console.log(`Node ${id} was stopped in an earlier run. Start it with: ${curl("start")}`);
  if (cut === true)
    console.log(`Node ${id} was cut off in an earlier run. Reconnect it with: ${curl("reconnect")}`);
}

/**
 * Returns the nodes' ids, or an empty list if the route does not list them (behind a token, for example). Returns null for a
 * bad configuration, which is already logged. The request also starts the cluster: it creates the first Durable Object,
 * which contacts the others.
 */
async function nodesAt(url: string): Promise<string[] | null> {
  try {
    const reply = await fetch(`${url}/v1/status/peers`);
    if (reply.status === 500) return null;
    const addresses = (await reply.json()) as string[];
    const base = `${new URL(url).host}/`;
    return addresses
      .filter((address) => address.startsWith(base))
      .map((address) => address.slice(base.length))
      .sort();
  } catch {
    return [];
  }
}

/**
 * Whether the port is in use. This is checked in advance, because wrangler reports it late and verbosely. Other problems are
 * left to wrangler.
 */
function isTaken(port: number, host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code === "EADDRINUSE"));
    server.listen({ port, host }, () => server.close(() => resolve(false)));
  });
}
