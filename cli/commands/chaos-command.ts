import type { Command } from "commander";
import { Argument } from "commander";
import { DEFAULT_NODES, DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import type { ChaosAction } from "../../shared/protocol/chaos.ts";
import { CHAOS_ACTIONS } from "../../shared/protocol/chaos.ts";
import { nodeIdProblem } from "../../shared/protocol/ids.ts";
import { fieldsOf } from "../../shared/util/json.ts";
import type { Ask, ChaosTarget } from "../chaos/targets.ts";
import {
  answers,
  atGivenUrls,
  findCluster,
  findTarget,
  stateOf,
  untilDown,
  untilListening,
  withState,
} from "../chaos/targets.ts";
import { withoutQuotes } from "../support/arguments/typed-words.ts";
import { callingCommand, givenToken, givenUrls } from "../support/cluster/cluster-flags.ts";
import { firstReached, requestJson } from "../support/cluster/http-json.ts";
import { isGivenServer } from "../support/cluster/relay.ts";
import { failure } from "../support/cluster/reply-text.ts";
import { readNodeUrl } from "../support/cluster/trusted-ca.ts";
import { print } from "../support/terminal/output.ts";
import { commandLine } from "../support/terminal/shell-text.ts";

const TIMEOUT_MS = 5000;
/** The default lists all nodes of `npm start`, because the first node may have been stopped. */
const DEFAULT_URLS = Array.from({ length: DEFAULT_NODES }, (_, at) => `${LOCAL_HOST}:${DEFAULT_PORT + at}`);

const DONE: Readonly<Record<ChaosAction, string>> = {
  stop: "was killed and will stay down",
  start: "was started",
  crash: "was killed and will restart automatically",
  cut: "is cut off from its peers, but is still running",
  reconnect: "was reconnected",
};

/** For each action that undoes an injected fault: the fault's field in GET /chaos, and its name in messages. */
const FAULTS = {
  start: { field: "stopped", word: "stopped" },
  reconnect: { field: "cut", word: "cut off" },
} as const;

/** The codes with which a node without a majority refuses a command. Which one it sends depends on when it steps down. */
const NO_MAJORITY_CODES: ReadonlySet<unknown> = new Set(["timeout", "no-leader", "not-leader"]);

type ChaosFlags = Partial<Record<"command" | "tokenFile" | "ca", string | undefined>>;

/** `raft-lite chaos cut B`: injects or undoes a fault, in a cluster that allows fault injection. */
export function chaosCommand(): Command {
  return callingCommand("chaos", "the nodes that npm start runs")
    .summary("crash or partition a node")
    .description("crash or partition a node; requires npm start, npm run dev or RAFT_CHAOS=1")
    .addArgument(
      new Argument("<action>", "start undoes stop, and reconnect undoes cut").choices(CHAOS_ACTIONS),
    )
    .argument("[id]", 'node ID or "leader"; if omitted, start and reconnect apply to all nodes')
    .option(
      "--command <command>",
      'with cut: send this command to the node right after the cut, e.g. "SET x=7"',
    )
    .action(run);
}

async function run(
  action: ChaosAction,
  name: string | undefined,
  flags: ChaosFlags,
  command: Command,
): Promise<void> {
  if (flags.command !== undefined && action !== "cut")
    throw usageError("--command can only be used with cut");
  if (name === undefined && !(action in FAULTS)) throw usageError(`${action} requires a node ID or "leader"`);
  const problem = name === undefined ? null : nodeIdProblem(name);
  if (problem !== null) throw usageError(`${JSON.stringify(name)} ${problem}`);
  const token = givenToken(command);
  const given = givenUrls(command);
  const asked = given.length > 0 ? given : DEFAULT_URLS.map((url) => readNodeUrl("--url", url));
  const ask = createAsk(asked, token);
  const found = await firstReached(asked, (url) => findCluster(ask, url, name));
  const cluster = token === null ? found : await atGivenUrls(found, asked, { token, timeoutMs: TIMEOUT_MS });
  const target = name === undefined ? null : await findTarget(ask, cluster, name);
  // The suggested `chaos start` command must use another node's URL, because a stopped node cannot receive the request.
  const other = cluster.nodes.find((node) => node !== target)?.urls[0];
  const stopsAsked = action === "stop" && given.length === 1 && target?.id === cluster.asked;
  const url = (stopsAsked && other) || given.join(",");
  const line = (...words: string[]) => commandLine(["chaos", ...words, ...connectionFlags(url, flags)]);
  if (action === "start" || action === "reconnect") {
    print(await endFault(ask, action, cluster.nodes, target, line));
    return;
  }
  const { id, urls } = target!;
  const staysDown = action === "crash" && (await stateOf(ask, target!)).stopped === true;
  await firstReached(urls, (url) => cause(ask, url, action));
  if (action === "stop") await untilDown(ask, target!);
  print([`${id} ${DONE[staysDown ? "stop" : action]}`]);
  if (flags.command !== undefined) await sendAlone(ask, target!, withoutQuotes(flags.command));
  if (action !== "crash" || staysDown)
    print([`To undo: ${line(action === "cut" ? "reconnect" : "start", id)}`]);
}

/**
 * Returns a request function that sends the token only to the `given` servers. It throws `address-not-given` if another
 * server requires the token.
 */
function createAsk(given: readonly string[], token: string | null): Ask {
  return async (url, request) => {
    const sent = isGivenServer(given, url) ? token : null;
    const reply = await requestJson(url, { method: "POST", token: sent, timeoutMs: TIMEOUT_MS, ...request });
    if (reply.status !== 401 || sent === token) return reply;
    const message =
      `${new URL(url).origin} requires the token, which is sent only to addresses that you specify; ` +
      "add this address to --url";
    throw new RaftLiteError("address-not-given", message);
  };
}

function connectionFlags(url: string, { tokenFile, ca }: ChaosFlags): string[] {
  return Object.entries({ "--url": url, "--token-file": tokenFile, "--ca": ca }).flatMap(([flag, value]) =>
    value ? [flag, value] : [],
  );
}

/**
 * Undoes an injected fault at `target`, or at all nodes if `target` is null. Returns the lines to print. It is not an error
 * if a node does not have the fault.
 */
async function endFault(
  ask: Ask,
  action: keyof typeof FAULTS,
  nodes: readonly ChaosTarget[],
  target: ChaosTarget | null,
  line: (...words: string[]) => string,
): Promise<string[]> {
  const { field, word } = FAULTS[action];
  const known = await Promise.all(nodes.map((node) => withState(ask, node, nodes, target === null)));
  const faulty = known.filter(({ state }) => state[field] === true);
  if (target === null && known.every(({ state }) => !(field in state))) throw noChaos(nodes[0]!.urls[0]!);
  if (target === null && faulty.length === 0) return [`No node is ${word}`];
  const lines: string[] = [];
  for (const node of target === null ? faulty : known.filter(({ id }) => id === target.id)) {
    // Decide whether the action changes anything, to choose the message. `chaos start` also restarts a process that exited
    // without an injected fault.
    const isNeeded = faulty.includes(node) || (action === "start" && !(await answers(ask, node)));
    await firstReached(node.urls, (url) => cause(ask, url, action));
    if (action === "start") await untilListening(ask, node);
    lines.push(`${node.id} ${isNeeded ? DONE[action] : `is not ${word}`}`);
  }
  const left = target === null ? [] : faulty.filter(({ id }) => id !== target.id);
  return [...lines, ...left.map(({ id }) => `${id} is still ${word}. To undo: ${line(action, id)}`)];
}

async function cause(ask: Ask, url: string, action: ChaosAction): Promise<void> {
  const reply = await ask(`${url}/chaos/${action}`);
  if (fieldsOf(reply.body).code === "unknown-route") throw noChaos(url);
  if (reply.status !== 200) throw failure(url, reply);
}

function noChaos(url: string): RaftLiteError {
  return new RaftLiteError(
    "no-chaos",
    // The advice uses `--var`, because wrangler does not pass its environment on to a Cloudflare Worker.
    `fault injection is disabled on ${url}. Start a Node process with RAFT_CHAOS=1, ` +
      "or a Worker with: npx wrangler dev --var RAFT_CHAOS:1",
  );
}

/**
 * Sends the command of `--command` to the node that was just cut off. The flag lets a user try a write on a cut-off leader,
 * which steps down within a second, before a separate command could be typed.
 */
async function sendAlone(ask: Ask, { id, urls }: ChaosTarget, cmd: string): Promise<void> {
  const url = urls[0]!;
  const reply = await ask(`${url}/command?timeout=1s`, { body: { cmd } });
  if (reply.status !== 200 && reply.status !== 503) throw failure(url, reply);
  // The node does not know that it is cut off, so its own message blames its peers.
  const problem = fieldsOf(reply.body);
  const detail = `${id} cannot reach a majority because it is cut off`;
  const explained = NO_MAJORITY_CODES.has(problem.code) ? { ...reply, body: { ...problem, detail } } : reply;
  print([`${cmd}: ${reply.status === 200 ? "succeeded" : failure(url, explained).message}`]);
}
