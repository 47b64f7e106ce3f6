import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import type { HarnessEvents, LabHarness, RpcDirection } from "./harness.ts";
import { IDS, WAYS } from "./harness.ts";
import type { LinkState } from "./link.ts";
import { Link } from "./link.ts";
import { reservePorts } from "./ports.ts";
import type { ShellRun } from "./shell-run.ts";
import { HAS_SIGNALS, runNode } from "./shell-run.ts";
import type { NodePlace } from "./template.ts";

/** The time for a signal to stop a process, and for the lab to accept that process's pending connections. */
const STOPPED_WITHIN_MS = 5;

export interface ProcessProgram {
  readonly commandOf: (place: NodePlace) => string;
  /**
   * Whether the nodes run Raft Lite. If so, a partition drops traffic silently instead of refusing connections. Raft Lite
   * would take a refused connection for a crash, and start an election before its election timeout.
   */
  readonly isOwn: boolean;
  /**
   * Whether a cut link rejects connections instead of closing its port. On Windows, a closed port refuses only after 2 s,
   * which delays the heartbeats of a program that calls its peers in turn. Node itself avoids that delay on loopback.
   */
  readonly avoidsClosedPorts: boolean;
}

/** Runs the nodes as processes of any program. Each node reaches each peer through a proxy that the lab can cut. */
export async function openProcessHarness(
  { commandOf, isOwn, avoidsClosedPorts }: ProcessProgram,
  scratch: string,
  events: HarnessEvents,
): Promise<LabHarness> {
  const { ports, release } = await reservePorts(IDS.length + WAYS.length);
  const portOf = (id: string) => ports[IDS.indexOf(id)]!;
  const links = WAYS.map(([from, to], at) => {
    const link = new Link(ports[IDS.length + at]!, portOf(to), {
      connected: () => events.connected(),
      answered: () => events.answered(from, to),
      recordRpc: isOwn ? undefined : (request) => events.recordRpc(from, to, request),
    });
    return { from, to, link };
  });
  const running = new Map<string, ShellRun>();
  const listening = new Set<string>();
  const paused = new Set<string>();
  const down: LinkState = avoidsClosedPorts ? "rejecting" : "refusing";
  let openWays = WAYS;
  let isClosed = false;

  function stateOf(from: string, to: string): LinkState {
    if (isClosed) return "refusing";
    if (!listening.has(to)) return down;
    if (openWays.some((way) => way[0] === from && way[1] === to)) return "open";
    return isOwn ? "silent" : down;
  }

  /**
   * Opens or closes each proxy between the nodes. Closing a port resets connections that are not yet accepted, and a tested
   * program may not handle a reset. So the sending nodes are paused meanwhile, to keep them from connecting.
   */
  async function setLinks(): Promise<void> {
    const closing = links.filter(
      ({ from, to, link }) => link.state === "open" && stateOf(from, to) !== "open",
    );
    const callers = IDS.filter((id) => listening.has(id) && closing.some(({ from }) => from === id));
    const stopped = HAS_SIGNALS && !isOwn ? callers.filter((id) => !paused.has(id)) : [];
    for (const id of stopped) running.get(id)?.signal("SIGSTOP");
    // Let the proxies accept pending connections before their ports close. Two sleeps guarantee that the event loop polls
    // its sockets in between.
    if (stopped.length > 0) await sleep(STOPPED_WITHIN_MS).then(() => sleep(1));
    const settings = links.map(({ from, to, link }) => link.set(stateOf(from, to)));
    for (const id of stopped) running.get(id)?.signal("SIGCONT");
    await Promise.all(settings);
  }

  async function start(id: string): Promise<void> {
    const directory = join(scratch, id);
    mkdirSync(directory, { recursive: true });
    const peers = links
      .filter(({ from }) => from === id)
      .map(({ to, link }) => ({ id: to, address: `${LOCAL_HOST}:${link.port}` }));
    const line = commandOf({ id, port: portOf(id), directory, peers });
    events.ran(id, line);
    const tree = runNode(line, (text) => events.printed(id, text));
    running.set(id, tree);
    void tree.ended.then((how) => running.get(id) === tree && events.ended(id, how));
  }

  async function crash(ids: readonly string[]): Promise<void> {
    for (const id of ids) listening.delete(id);
    if (!isOwn) await setLinks();
    const trees = ids.flatMap((id) => running.get(id) ?? []);
    for (const id of ids) running.delete(id);
    for (const tree of trees) tree.signal("SIGKILL");
    await Promise.all([setLinks(), ...trees.map(({ ended }) => ended)]);
  }

  async function openOnly(ways: readonly RpcDirection[]): Promise<void> {
    openWays = ways;
    await setLinks();
  }

  function pause(id: string, isPaused: boolean): void {
    paused[isPaused ? "add" : "delete"](id);
    running.get(id)?.signal(isPaused ? "SIGSTOP" : "SIGCONT");
  }

  await setLinks();
  return {
    urlOf: (id) => `http://${LOCAL_HOST}:${portOf(id)}`,
    start,
    async admit(id) {
      listening.add(id);
      await setLinks();
    },
    crash: (id) => crash([id]),
    isolate: (ids) => openOnly(WAYS.filter((way) => !way.some((id) => ids.includes(id)))),
    openOnly,
    steering: HAS_SIGNALS
      ? {
          closeAfterReply: (way, onReply) =>
            links.find(({ from, to }) => from === way[0] && to === way[1])!.link.closeAfterReply(onReply),
          pause,
        }
      : undefined,
    async close() {
      // Kill the nodes first, so that closing the links does not wait for an RPC to a hung node.
      const trees = [...running.values()];
      isClosed = true;
      running.clear();
      listening.clear();
      for (const tree of trees) tree.signal("SIGKILL");
      await Promise.all([setLinks(), ...trees.map(({ ended }) => ended)]);
      release();
    },
  };
}
