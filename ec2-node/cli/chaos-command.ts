import type { Command } from "commander";
import { Argument } from "commander";
import type { ChaosAction } from "../../shared/chaos.ts";
import { CHAOS_ACTIONS } from "../../shared/chaos.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { nodeIdProblem } from "../../shared/ids.ts";
import { members } from "../../shared/json.ts";
import { DEFAULT_NODES, DEFAULT_PORT, LOCAL_HOST } from "../defaults.ts";
import { failure } from "./command-command.ts";
import type { JsonReply, JsonRequest } from "./http-json.ts";
import { firstReached, requestJson } from "./http-json.ts";
import { readStatus } from "./node-report.ts";
import { print } from "./output.ts";
import { readToken, TOKEN_FLAG } from "./secrets.ts";
import { callingCommand, readNodeUrl } from "./trusted-ca.ts";
import { withoutQuotes } from "./typed-words.ts";

const TIMEOUT_MS = 5000;
/** All nodes of `npm start`, because the first may be the one that was stopped. */
const DEFAULT_URLS = Array.from({ length: DEFAULT_NODES }, (_, at) => `${LOCAL_HOST}:${DEFAULT_PORT + at}`);

const DONE: Readonly<Record<ChaosAction, string>> = {
  stop: "has crashed, and stays down",
  start: "is started",
  crash: "has crashed, and comes back by itself",
  cut: "is cut off: it runs, but no message of another node reaches it or leaves it",
  reconnect: "is connected again",
};

type Flags = Partial<Record<"command" | "url" | "tokenFile", string>>;
type Ask = (url: string, request?: Partial<JsonRequest>) => Promise<JsonReply>;

interface Target {
  readonly id: string;
  /** Base URLs of its chaos routes: its own, then that of the node that was asked. */
  readonly urls: readonly string[];
}

/** `raft-lite chaos cut B`: causes a fault in a cluster that allows it, or ends one. */
export function chaosCommand(): Command {
  return callingCommand("chaos")
    .description("crash a node or cut it off, under npm start, npm run dev or RAFT_CHAOS=1")
    .addArgument(
      new Argument("<action>", "stop lasts until start, cut until reconnect").choices(CHAOS_ACTIONS),
    )
    .argument("<id>", 'the node, or "leader"')
    .option("--command <command>", 'with cut: send it to that node right afterwards, e.g. "SET x=7"')
    .option("--url <url>", "any node of the cluster, or the Worker (default: those of npm start)")
    .option(...TOKEN_FLAG)
    .action(run);
}

async function run(action: ChaosAction, name: string, flags: Flags): Promise<void> {
  if (flags.command !== undefined && action !== "cut") throw usageError("--command goes with cut");
  const problem = nodeIdProblem(name);
  if (problem !== null) throw usageError(`${JSON.stringify(name)} ${problem}`);
  const token = readToken(flags.tokenFile);
  const ask: Ask = (url, request) =>
    requestJson(url, { method: "POST", token, timeoutMs: TIMEOUT_MS, ...request });
  const asked = (flags.url === undefined ? DEFAULT_URLS : [flags.url]).map((url) =>
    readNodeUrl("--url", url),
  );
  const { id, urls } = await firstReached(asked, (url) => findTarget(ask, url, name));
  await firstReached(urls, (url) => cause(ask, url, action));
  print([`${id} ${DONE[action]}`]);
  if (flags.command !== undefined) await sendAlone(ask, urls[0]!, withoutQuotes(flags.command));
  if (action === "stop" || action === "cut") {
    const undo = action === "stop" ? "start" : "reconnect";
    print([`To end it: npx raft-lite chaos ${undo} ${id}${flags.url === undefined ? "" : " --url URL"}`]);
  }
}

async function findTarget(ask: Ask, url: string, name: string): Promise<Target> {
  const reply = await ask(`${url}/status?log=0`, { method: "GET" });
  if (members(reply.body).code === "stopped")
    return { id: name, urls: [url.endsWith(`/${name}`) ? url : `${url}/${name}`] };
  const status = readStatus(reply.body);
  if (status === null) throw failure(url, reply);
  const self = { id: status.node, address: String(members(members(reply.body).raft).address) };
  const nodes = [self, ...status.peers];
  const id = name === "leader" && !nodes.some((one) => one.id === name) ? status.leader : name;
  if (id === null)
    throw new RaftLiteError("no-leader", `node ${status.node} knows no leader: name the node by its id`);
  const node = nodes.find((one) => one.id === id);
  if (node !== undefined) return { id, urls: [node.address, `${url}/${id}`] };
  const ids = nodes.flatMap((one) => one.id ?? []).sort();
  throw new RaftLiteError("unknown-node", `there is no node ${id}; the nodes are ${ids.join(", ")}`);
}

async function cause(ask: Ask, url: string, action: ChaosAction): Promise<void> {
  const reply = await ask(`${url}/chaos/${action}`);
  if (members(reply.body).code === "unknown-route") {
    throw new RaftLiteError(
      "no-chaos",
      `${url} allows no faults: start it with RAFT_CHAOS=1, or by npm start`,
    );
  }
  if (reply.status !== 200) throw failure(url, reply);
}

/** A leader that is cut off steps down within a second, which is too short to type a command. */
async function sendAlone(ask: Ask, url: string, cmd: string): Promise<void> {
  const reply = await ask(`${url}/command?timeout=1s`, { body: { cmd } });
  if (reply.status !== 200 && reply.status !== 503) throw failure(url, reply);
  print([`${cmd}: ${reply.status === 200 ? "carried out" : failure(url, reply).message}`]);
}
