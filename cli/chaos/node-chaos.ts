import { usageError } from "../../shared/config/usage-error.ts";
import type { ChaosOperation } from "../../shared/http/admin/chaos-route.ts";
import type { OwnRoutes } from "../../shared/http/handler-options.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { ChaosAction } from "../../shared/protocol/chaos.ts";
import { CHAOS_ACTIONS } from "../../shared/protocol/chaos.ts";
import type { ChaosRequest, ChaosResult, SupervisorMessage } from "./messages.ts";
import { answerChaos } from "./routes.ts";

/** Whether RAFT_CHAOS lets users inject faults. Throws a usage error for any value but 0 and 1. */
export function allowsChaos(byDefault: boolean): boolean {
  const value = process.env.RAFT_CHAOS?.trim() ?? "";
  if (!["", "0", "1"].includes(value))
    throw usageError(`RAFT_CHAOS is ${JSON.stringify(value)}: set it to 0 or 1`);
  return value === "" ? byDefault : value === "1";
}

/**
 * The chaos routes of a node's process. A node under `raft-lite start` forwards the requests to that supervisor. A
 * standalone node can only cut its own links.
 */
export class NodeChaos {
  readonly actions: readonly ChaosAction[];
  readonly #isSupervised: boolean;
  readonly #waiting = new Map<number, (result: ChaosResult) => void>();
  #requests = 0;
  #node: RaftNode | null = null;
  #isCutOff = false;

  constructor(isSupervised: boolean) {
    this.#isSupervised = isSupervised;
    this.actions = isSupervised ? CHAOS_ACTIONS : ["cut", "reconnect"];
    if (!isSupervised) return;
    process.on("message", (message: SupervisorMessage) => {
      if (message.type === "links") this.#cutOff(message.isCutOff);
      else this.#waiting.get(message.number)?.(message.result);
    });
  }

  /**
   * Returns the node's chaos routes, and reapplies an injected partition. Call this at each start of the node, before it
   * contacts peers, so that a cut-off node stays cut off.
   */
  routesOf(node: RaftNode): OwnRoutes {
    this.#node = node;
    node.cutOff(this.#isCutOff);
    return (request) =>
      answerChaos(request, node.id, async (id, operation) =>
        this.#isSupervised ? await this.#passOn(id, operation) : this.#execute(id, operation),
      );
  }

  #passOn(id: string, operation: ChaosOperation): Promise<ChaosResult> {
    const number = ++this.#requests;
    return new Promise<ChaosResult>((resolve) => {
      this.#waiting.set(number, resolve);
      process.send?.({ number, id, operation } satisfies ChaosRequest, (error: Error | null) => {
        if (error) resolve({ refused: "the cluster is shutting down" });
      });
    }).finally(() => this.#waiting.delete(number));
  }

  #execute(id: string, operation: ChaosOperation): ChaosResult {
    if (id !== this.#node?.id || (operation !== "state" && !this.actions.includes(operation))) {
      return {
        refused: "a manually started node can only cut its own links; stop and start it from its terminal",
      };
    }
    if (operation !== "state") this.#cutOff(operation === "cut");
    return { stopped: false, cut: this.#isCutOff };
  }

  #cutOff(isCutOff: boolean): void {
    this.#isCutOff = isCutOff;
    this.#node?.cutOff(isCutOff);
  }
}
