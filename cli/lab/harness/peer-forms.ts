import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import { reservePorts } from "./ports.ts";
import { runNode } from "./shell-run.ts";
import type { PeerForm } from "./template.ts";
import { readTemplate } from "./template.ts";

export interface FormTrial {
  readonly form: PeerForm;
  /** How many of its two peers the node has called. */
  readonly peersDialled: number;
  readonly hasEnded: boolean;
}

const POLL_EVERY_MS = 20;
/** The extra time that a node gets to contact its second peer, after it has contacted the first. */
const SECOND_RPC_MS = 1000;
/** For this fraction of the time limit, only peer list formats that include a host are tried. */
const HEAD_START = 1 / 6;
const REFUSAL = JSON.stringify({
  term: 0,
  success: false,
  vote_granted: false,
  voteGranted: false,
  granted: false,
});

/**
 * Finds out which peer list format the tested program understands. Starts one node for each format, and counts the peers
 * that each node contacts. Resolves with the trials, best first. Each node has its own id, from D on, so that the nodes
 * share no file with each other or with A, B and C. Formats without a host are tried later, and only if no node has
 * contacted a peer by then, because a program might mistake a port or id for a host.
 */
export async function tryPeerForms(
  template: string,
  forms: readonly PeerForm[],
  scratch: string,
  limitMs: number,
  signal: AbortSignal,
): Promise<FormTrial[]> {
  const { ports, release } = await reservePorts(3 * forms.length);
  const trials: Awaited<ReturnType<typeof startTrial>>[] = [];
  const hasRpc = () => trials.some(({ dialled }) => dialled.size > 0);
  const isOpen = () =>
    trials.some(({ hasEnded }) => !hasEnded) && trials.every(({ dialled }) => dialled.size < 2);

  async function tryFor(isBare: boolean, ms: number): Promise<void> {
    for (const [at, form] of forms.entries()) {
      if ((form.isBare ?? false) !== isBare) continue;
      const id = String.fromCharCode("D".charCodeAt(0) + at);
      trials.push(await startTrial(template, form, id, join(scratch, id), ports.slice(3 * at, 3 * at + 3)));
    }
    const startMs = performance.now();
    let endMs = startMs + ms;
    for (let hadRpc = false; isOpen() && performance.now() < endMs; await sleep(POLL_EVERY_MS)) {
      signal.throwIfAborted();
      // After the first RPC, wait as long again. That RPC may come from a node that has parsed only part of its peer list,
      // while the node with the right format may have an election timeout twice as long.
      if (!hadRpc && hasRpc()) endMs = 2 * performance.now() - startMs + SECOND_RPC_MS;
      hadRpc = hasRpc();
    }
  }

  try {
    await tryFor(false, limitMs * HEAD_START);
    if (!hasRpc()) await tryFor(true, limitMs);
    return trials
      .map(({ form, dialled, hasEnded }) => ({ form, peersDialled: dialled.size, hasEnded }))
      .sort((a, b) => b.peersDialled - a.peersDialled || Number(a.hasEnded) - Number(b.hasEnded));
  } finally {
    await Promise.all(trials.map((trial) => trial.close()));
    release();
  }
}

async function startTrial(template: string, form: PeerForm, id: string, directory: string, ports: number[]) {
  const [port, ...peerPorts] = ports;
  const dialled = new Set<number>();
  const servers = peerPorts.map((peerPort) =>
    createServer((request, reply) => request.resume().on("end", () => reply.end(REFUSAL)))
      .on("connection", () => dialled.add(peerPort))
      .listen(peerPort, LOCAL_HOST),
  );
  await Promise.all(servers.map((server) => once(server, "listening")));
  mkdirSync(directory, { recursive: true });
  const peers = peerPorts.map((peerPort, at) => ({ id: "BC"[at]!, address: `${LOCAL_HOST}:${peerPort}` }));
  const run = runNode(readTemplate(template, form)({ id, port: port!, directory, peers }), () => undefined);
  const trial = {
    form,
    dialled,
    hasEnded: false,
    async close() {
      run.signal("SIGKILL");
      for (const server of servers) server.close().closeAllConnections();
      await run.ended;
    },
  };
  void run.ended.then(() => Object.assign(trial, { hasEnded: true }));
  return trial;
}
