import { setTimeout as sleep } from "node:timers/promises";
import type { HttpServer } from "../../ec2-node/http/server.ts";
import type { ChaosOperation } from "../../shared/http/admin/chaos-route.ts";
import type { ChaosResult } from "../chaos/messages.ts";
import { WIPED_EXIT_CODE } from "../support/process/supervision.ts";
import { commandLine } from "../support/terminal/shell-text.ts";
import { NodeChild } from "./node-child.ts";
import type { LocalNode, StartOptions } from "./start-options.ts";
import type { StartScreen } from "./start-screen.ts";

/**
 * The delay before a chaos request is executed, if it may kill the process or close the port that received it. The delay
 * lets the response be sent first.
 */
const ANSWER_MS = 50;

/** Loads the HTTP server lazily, because it is slow to load and is needed only when all nodes are stopped. */
const loadStoppedPorts = () => import("./stopped-ports.ts");

interface LocalMember {
  readonly node: LocalNode;
  /** null if the node's process has exited. */
  child: NodeChild | null;
  /** Whether a user's chaos request has stopped the node. */
  stopped: boolean;
  cut: boolean;
}

/** Runs the node processes of `raft-lite start`, and injects the faults that users request. */
export class LocalCluster {
  readonly #options: StartOptions;
  readonly #screen: StartScreen;
  readonly #members: readonly LocalMember[];
  readonly #end = Promise.withResolvers<number>();
  /** Resolves with the exit code. */
  readonly ended: Promise<number> = this.#end.promise;
  #heldPorts: HttpServer[] = [];
  /** A queue, so that processes are killed and started one at a time. */
  #steps: Promise<void> = Promise.resolve();
  #isStopping = false;

  constructor(options: StartOptions, screen: StartScreen) {
    this.#options = options;
    this.#screen = screen;
    this.#members = options.nodes.map((node) => ({ node, child: null, stopped: false, cut: false }));
    for (const member of this.#members) this.#spawn(member);
  }

  /** Asks all nodes for a clean stop. */
  stop(): void {
    this.#isStopping = true;
    for (const { child } of this.#members) child?.release();
    void this.#inTurn(() => this.#whenNoneRuns());
  }

  kill(): void {
    for (const { child } of this.#members) child?.kill();
  }

  #spawn(member: LocalMember): void {
    const onLine = (line: string) => this.#screen.line(line);
    const child = new NodeChild(member.node, onLine, async ({ number, id, operation }) =>
      child.send({ type: "result", number, result: await this.#execute(id, operation, member) }),
    );
    member.child = child;
    member.stopped = false;
    child.send({ type: "links", isCutOff: member.cut });
    void child.ended.then((how) => {
      member.child = null;
      if (!this.#isStopping && !member.stopped) this.#screen.note(exitLines(member.node, how));
      return this.#inTurn(() => this.#whenNoneRuns());
    });
  }

  async #whenNoneRuns(): Promise<void> {
    if (this.#members.some(({ child }) => child !== null)) return;
    const stopped = this.#members.filter((member) => member.stopped).map(({ node }) => node);
    if (this.#isStopping) this.#end.resolve(0);
    else if (stopped.length === 0) {
      this.#screen.note(["All nodes have exited."]);
      this.#end.resolve(1);
    } else if (this.#heldPorts.length === 0) {
      const { holdPorts } = await loadStoppedPorts();
      this.#heldPorts = await holdPorts(this.#options, stopped, (id, operation) =>
        this.#execute(id, operation, null),
      );
    }
  }

  /**
   * Executes a chaos request. `asker` is the node that received the request, or null if this process received it on a
   * stopped node's port.
   */
  async #execute(id: string, operation: ChaosOperation, asker: LocalMember | null): Promise<ChaosResult> {
    const member = this.#members.find(({ node }) => node.id === id);
    const ids = this.#options.nodes.map((node) => node.id);
    if (member === undefined)
      return { refused: `node ${id} not found; start manages only ${ids.join(", ")}` };
    if (member.child === null && !member.stopped && operation !== "start" && operation !== "state") {
      return { refused: `node ${id} has exited or was restarted manually` };
    }
    if (operation === "cut" || operation === "reconnect") {
      member.cut = operation === "cut";
      member.child?.send({ type: "links", isCutOff: member.cut });
    } else if (operation !== "state") {
      // If this stops the last node, this process takes over the nodes' ports to receive `chaos start`. Load that HTTP
      // server now, so that the ports are closed only briefly.
      if (operation === "stop") await loadStoppedPorts();
      const answersFirst = asker === null || asker === member;
      const done = this.#inTurn(async () => {
        if (answersFirst) await sleep(ANSWER_MS);
        const comesBack = operation === "start" || (operation === "crash" && !member.stopped);
        if (operation !== "start") await this.#crash(member);
        if (comesBack) await this.#startAgain(member);
      });
      if (!answersFirst) await done;
    }
    return { stopped: member.stopped, cut: member.cut };
  }

  async #crash(member: LocalMember): Promise<void> {
    const { child, node } = member;
    if (child === null) return;
    member.stopped = true;
    this.#screen.line(`[Node ${node.id}] Crashed on request (kill -9)`);
    child.kill();
    await child.ended;
  }

  async #startAgain(member: LocalMember): Promise<void> {
    await Promise.all(this.#heldPorts.splice(0).map((server) => server.close(0)));
    if (member.child === null && !this.#isStopping) this.#spawn(member);
  }

  #inTurn(step: () => Promise<void>): Promise<void> {
    this.#steps = this.#steps.then(step).catch(this.#end.reject);
    return this.#steps;
  }
}

function exitLines({ id, args }: LocalNode, how: string): string[] {
  if (how === `exit code ${WIPED_EXIT_CODE}`)
    return [`[Node ${id}] Ended: it has lost its data. Type the line above in another terminal.`];
  // Exit code 0 means either a clean stop or a removal from the cluster, so the message covers both. A removed node has
  // already printed that it cannot come back.
  if (how === "exit code 0")
    return [`[Node ${id}] Ended. Unless it was removed, start it again with:`, `  ${commandLine(args)}`];
  return [`[Node ${id}] Ended unexpectedly (${how}). Start it again with:`, `  ${commandLine(args)}`];
}
