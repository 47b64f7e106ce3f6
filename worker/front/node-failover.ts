import type { RaftLiteError } from "../../shared/errors.ts";
import { SILENCE_MS } from "../../shared/groups/defaults.ts";
import { classifyError, unreachableError } from "../../shared/groups/platform-error.ts";
import { isReload, repeatAfterReload } from "../../shared/groups/reload.ts";
import type { FrontRetry } from "../../shared/protocol/retry.ts";
import { mayAskOthers, verdictOf } from "../../shared/protocol/retry.ts";
import { fieldsOf } from "../../shared/util/json.ts";
import type { ConfiguredNode } from "../config/config.ts";
import { badConfiguration } from "../config/config.ts";
import { LEADER_LOOKUP_MS } from "../config/defaults.ts";
import {
  HEDGE_HEADER,
  LEADER_HEADER,
  LEADER_WAIT_HEADER,
  LEADERLESS_HEADER,
  NOT_RUNNING_HEADER,
} from "../http/headers.ts";
import { bare, discard, readReply } from "../http/replies.ts";
import { isRead } from "../http/requests.ts";
import { logFailedRequest } from "../platform/platform-log.ts";
import { withTimeout } from "../platform/with-timeout.ts";
import { isGatewayError } from "./gateway-error.ts";
import { LeaderSearch } from "./leader-search.ts";
import { NodeChoice } from "./node-choice.ts";
import { dueMsOf, hedgeOf, isBuiltIn, repeatable } from "./resending.ts";
import type { SilenceWatch } from "./silence.ts";
import { SilenceError, unlessSilent } from "./silence.ts";

/** Sends a request to a node. Rejects when the node died or cannot be reached. */
export type FetchFromNode = (node: ConfiguredNode, request: Request) => Promise<Response>;

/** Asks a Durable Object for the leader's id. May throw or reject, for example if its class lacks the method. */
export type AskLeader = (durableObject: ConfiguredNode) => PromiseLike<string | null>;

interface NodeResponse {
  readonly response: Response;
  /** Whether another node may be tried after this response. */
  readonly retry: FrontRetry;
  /** Set if `node` has not executed the request, because it knows no leader. `timeoutMs` is null if it used up the timeout. */
  readonly leaderless?: { readonly node: ConfiguredNode; readonly timeoutMs: number | null };
}

/**
 * Sends requests and method calls to a cluster's nodes, and tries another node where that is safe. A response header from the
 * Durable Objects names the leader, so that most requests reach the leader without a second hop.
 */
export class NodeFailover {
  readonly #nodes: readonly ConfiguredNode[];
  readonly #call: FetchFromNode;
  readonly #askLeader: AskLeader;
  readonly #choice = new NodeChoice();
  #turn = 0;

  constructor(nodes: readonly ConfiguredNode[], call: FetchFromNode, askLeader: AskLeader) {
    this.#nodes = nodes;
    this.#call = call;
    this.#askLeader = askLeader;
  }

  /** Sends the request to `node` only, and records what its response shows. Rejects with `node-unreachable`. */
  async ask(node: ConfiguredNode, request: Request): Promise<NodeResponse> {
    let response: Response;
    try {
      const send = () => this.#call(node, request);
      response = await (isRead(request) && request.body === null ? repeatAfterReload(send) : send());
    } catch (error) {
      // Neither a client's disconnect nor a hot reload counts as a failure of the node.
      if (!request.signal.aborted && !isReload(error)) {
        this.#choice.recordFailure(node.id);
        if (node.url === null) logFailedRequest(node.id, classifyError(error));
      }
      throw unreachable(node.id, error);
    }
    if (node.url !== null) return await this.#readExternal(node, request, response);
    const isRunning = !response.headers.has(NOT_RUNNING_HEADER);
    this.#record(node, isRunning && response.status !== 503);
    this.#choice.recordLeader(node.id, response.headers.get(LEADER_HEADER), Date.now());
    const timeoutMs = Number(response.headers.get(LEADERLESS_HEADER));
    if (isRunning && timeoutMs > 0)
      return { response: bare(response), retry: "no", leaderless: { node, timeoutMs } };
    return { response: bare(response), retry: isRunning ? "no" : "yes" };
  }

  /**
   * Treats a gateway's error like a broken connection. Whatever its status, it does not prove that a write was not executed:
   * the node may have died just before its response.
   */
  async #readExternal(node: ConfiguredNode, request: Request, response: Response): Promise<NodeResponse> {
    const verdict = await isGatewayError(request, response);
    this.#record(node, verdict === "no" && response.status !== 503);
    if (verdict === "no" && response.status === 503 && request.headers.has(LEADER_WAIT_HEADER)) {
      const { answer, problem } = await readReply(response);
      const isLeaderless = problem?.code === "no-leader" && problem.outcome === "none";
      return {
        response: answer,
        retry: "no",
        ...(isLeaderless && { leaderless: { node, timeoutMs: null } }),
      };
    }
    if (verdict !== "yes") return { response, retry: verdict === "no" ? "no" : "ifRepeatable" };
    response.body?.cancel().catch(() => undefined);
    throw unreachable(node.id, new Error(`a gateway responded with status ${response.status}`));
  }

  #record({ id }: ConfiguredNode, hasServed: boolean): void {
    if (hasServed) this.#choice.recordSuccess(id, Date.now());
    else this.#choice.recordFailure(id);
  }

  /**
   * Sends the request to one node. After an error, tries the next node only if the request is a read, or has certainly not
   * been executed. If the node seems silent, tries the next one only if `hedgeOf` allows.
   */
  async askAny(request: Request): Promise<Response> {
    const repeat = await repeatable(request);
    if (!isRead(request)) await this.#recheckExternalLeader();
    const nodes = this.#chooseNodes();
    if (repeat === null) return (await this.#askInOrder(nodes.slice(0, 1), () => request)).response;
    if (!isBuiltIn(request)) return (await this.#askInOrder(nodes, repeat)).response;
    return await this.#searchLeader(nodes, repeat);
  }

  /** A node that knows no leader may only be cut off. The request then moves to a healthy node, as soon as there is one. */
  async #searchLeader(nodes: readonly ConfiguredNode[], copy: () => Request): Promise<Response> {
    const search = new LeaderSearch(copy);
    const startingAt = (first: ConfiguredNode) => [first, ...nodes.filter((node) => node !== first)];
    let { response, leaderless } = await this.#askInOrder(nodes, search.next);
    while (leaderless !== undefined) {
      const { node, timeoutMs } = leaderless;
      if (timeoutMs !== null) search.recordRefusal(timeoutMs);
      const healthy = await this.#findHealthy(startingAt(node).slice(1), search.lookupMs);
      // An external node does not return a request early, so the one attempt after it gets a whole timeout.
      if (timeoutMs === null)
        return healthy === undefined
          ? response
          : (await this.#askInOrder(startingAt(healthy), copy)).response;
      discard(response);
      ({ response, leaderless } = await this.#askInOrder(startingAt(healthy ?? node), search.next));
    }
    return response;
  }

  /** Resolves with the first of these nodes to say that it is healthy, if one does in time. */
  async #findHealthy(
    nodes: readonly ConfiguredNode[],
    withinMs: number,
  ): Promise<ConfiguredNode | undefined> {
    const found = Promise.withResolvers<ConfiguredNode | undefined>();
    const probes = nodes.map(async (node) => (await this.#isHealthy(node)) && found.resolve(node));
    void Promise.all(probes).then(() => found.resolve(undefined));
    return await withTimeout(withinMs, found.promise);
  }

  async #askInOrder(
    [node, ...others]: readonly ConfiguredNode[],
    copy: () => Request,
  ): Promise<NodeResponse> {
    const request = copy();
    const suspicion = Promise.withResolvers<"suspected">();
    let isOver = false;
    const attempt = this.#watch(node!, this.ask(node!, request), {
      dueMs: dueMsOf(request),
      onSuspicion: () => suspicion.resolve("suspected"),
      isWanted: () => !(isOver || request.signal.aborted),
    });
    if (others.length === 0) return await attempt;
    // An external node would pass a hedge to a custom route.
    const durableObjects = others.filter(({ url }) => url === null);
    const isSuspected =
      (await Promise.race([Promise.allSettled([attempt]), suspicion.promise])) === "suspected";
    const hedge = isSuspected && durableObjects.length > 0 ? await hedgeOf(copy) : null;
    if (hedge === null) return await orNext(attempt, () => this.#askInOrder(others, copy), isRead(request));
    const final = await firstFinal([attempt, this.#askInOrder(durableObjects, hedge)], isRead(request));
    isOver = true;
    if (final === null) throw new SilenceError(node!.id);
    return final;
  }

  /** Settles as `call` does, unless the node is silent. Later requests avoid the node from the first suspicion on. */
  #watch<Result>(
    node: ConfiguredNode,
    call: Promise<Result>,
    { dueMs = SILENCE_MS, onSuspicion, isWanted = () => true }: Partial<SilenceWatch> = {},
  ): Promise<Result> {
    return unlessSilent(node.id, call, {
      dueMs,
      isWanted,
      probe: async () => {
        const isHealthy = await this.#isHealthy(node);
        if (isHealthy) this.#record(node, true);
        return isHealthy !== null;
      },
      onSuspicion: () => {
        this.#choice.recordSilence(node.id);
        onSuspicion?.();
      },
    });
  }

  /**
   * Asks a Durable Object whether an external node still leads. That node's responses do not name the leader, and the peers'
   * RPCs may reach other isolates than this one. If the node has not served lately either, it may be long dead, so the write
   * waits for the answer. Reads need no lookup, because they can fail over.
   */
  async #recheckExternalLeader(): Promise<void> {
    const now = Date.now();
    const [first, ...others] = this.#choice.order(this.#nodes);
    if (!first?.url || !this.#choice.isStaleLeader(first.id, now)) return;
    const durableObject = others.find(({ url }) => url === null);
    if (durableObject === undefined) return;
    if (!this.#choice.hasServedRecently(first.id, now))
      await withTimeout(LEADER_LOOKUP_MS, this.#learnLeader(durableObject));
    else if (this.#choice.takeLookup(now)) void this.#learnLeader(durableObject);
  }

  /**
   * Calls a method of one Durable Object. Tries another only if the first call has certainly changed nothing, or may be
   * repeated. Rejects with the last error that left the outcome unknown, or else with the last error.
   */
  async callMethod<Result>(
    call: (durableObject: ConfiguredNode) => PromiseLike<Result>,
    isRepeatable: boolean,
  ): Promise<Result> {
    const durableObjects = this.#chooseNodes().filter(({ url }) => url === null);
    if (durableObjects.length === 0)
      throw badConfiguration("cannot call the method: RAFT_NODES lists no Durable Object");
    let failure: unknown;
    let doubt: unknown;
    /** The call to a silent node. If the method itself blocks its node, it may still succeed, and will block the next one too. */
    let overdue: Promise<Result> | undefined;
    for (const node of durableObjects) {
      // Look up the leader separately, because a method's result has no header that could name it.
      if (this.#choice.needsLeader(Date.now())) void this.#learnLeader(node);
      const send = async () => await call(node);
      const attempt = isRepeatable ? repeatAfterReload(send) : send();
      try {
        if (overdue !== undefined)
          return await Promise.race([attempt, overdue.catch(() => this.#watch(node, attempt))]);
        const result = await this.#watch(node, attempt);
        this.#record(node, true);
        return result;
      } catch (error) {
        const retry = this.#recordMethodError(node, error);
        if (!allowsRetry(retry, isRepeatable)) throw error;
        if (retry === "ifRepeatable") doubt = error;
        if (error instanceof SilenceError) overdue = attempt;
        failure = error;
      }
    }
    throw doubt ?? failure;
  }

  /** Records the error of a method if the node has failed, and returns whether another node may be tried. */
  #recordMethodError({ id }: ConfiguredNode, error: unknown): FrontRetry {
    if (isReload(error) || error instanceof SilenceError) return "ifRepeatable";
    const found = isOwnError(error) ? null : classifyError(error);
    const isOfPlatform = found !== null && found.kind !== "thrown";
    if (isOfPlatform) logFailedRequest(id, found);
    const origin = isOfPlatform ? "platform" : found === null ? "node" : "program";
    const { code, status, details } = fieldsOf(error);
    const retry = mayAskOthers({ ...fieldsOf(details), code, status: Number(status) }, origin);
    if (retry !== "no") this.#choice.recordFailure(id);
    return retry;
  }

  /**
   * Returns the order in which to try the nodes: the leader, the other Durable Objects in round-robin order, external nodes
   * (which are further away), and last the failed nodes. Also starts a probe of a failed leader, if one is due.
   */
  #chooseNodes(): ConfiguredNode[] {
    const nodes = this.#nodes;
    const due = this.#choice.takeProbe(Date.now());
    const probed = nodes.find(({ id }) => id === due);
    if (probed !== undefined) void this.#probe(probed);
    const start = this.#turn++ % nodes.length;
    const turned = [...nodes.slice(start), ...nodes.slice(0, start)];
    return this.#choice.order(turned.sort((a, b) => Number(a.url !== null) - Number(b.url !== null)));
  }

  /**
   * Asks a Durable Object for the leader, and resolves with whether it knows one. Never rejects. Do not keep the promise
   * for another request. Cloudflare drops pending I/O when the request that started it ends, so the
   * promise may never settle.
   */
  async #learnLeader(durableObject: ConfiguredNode): Promise<boolean> {
    try {
      const leader = await this.#askLeader(durableObject);
      // Keep the cached leader if the node knows none. The cluster may only be asleep: this lookup does not wake it, and
      // arrives just before the client's request that will.
      if (typeof leader !== "string") return false;
      this.#choice.recordLeader(durableObject.id, leader, Date.now());
      return true;
    } catch {
      return false;
    }
  }

  /** Finds out whether a failed node serves again, by a call that changes nothing. Never rejects. */
  async #probe(node: ConfiguredNode): Promise<void> {
    const serves = node.url === null ? await this.#learnLeader(node) : await this.#isHealthy(node);
    if (serves) this.#record(node, true);
  }

  /** Resolves with null if there is no response. */
  async #isHealthy(node: ConfiguredNode): Promise<boolean | null> {
    try {
      const response = await this.#call(node, new Request("http://node/health"));
      await response.body?.cancel();
      return response.ok;
    } catch {
      return null;
    }
  }
}

/** Settles as `attempt` does, unless it ends in a way that lets the request go on to the next nodes. Silence does not. */
async function orNext(
  attempt: Promise<NodeResponse>,
  next: () => Promise<NodeResponse>,
  isForRead: boolean,
): Promise<NodeResponse> {
  let first: NodeResponse;
  try {
    first = await attempt;
  } catch (error) {
    if (!isForRead || error instanceof SilenceError) throw error;
    return await next();
  }
  if (!allowsRetry(first.retry, isForRead)) return first;
  // This response tells a reader more than another node's lost connection. For a write it would hide an unknown outcome.
  return await (isForRead ? next().catch(() => first) : next());
}

/**
 * Resolves with the first response that holds whatever becomes of the other attempts, or with null if there is none. A node's
 * refusal of a write does not: it says that nothing was executed, but another attempt may still take effect.
 */
async function firstFinal(
  attempts: readonly Promise<NodeResponse>[],
  isForRead: boolean,
): Promise<NodeResponse | null> {
  const final = Promise.withResolvers<NodeResponse>();
  let isTaken = false;
  /** The error of a read, in case no attempt does better. */
  let fallback: NodeResponse | null = null;
  const examined = attempts.map(async (attempt) => {
    const { response, retry } = await attempt;
    const { answer, problem, time } = await readReply(response);
    const isServed = retry === "no" && !response.headers.has(HEDGE_HEADER);
    const isFinal = isServed && verdictOf(problem, time !== undefined) === "final";
    if (isServed && isForRead && !isFinal) {
      fallback = { response: answer, retry };
      return;
    }
    if (isTaken || !isFinal) return discard(answer);
    isTaken = true;
    final.resolve({ response: answer, retry });
  });
  return await Promise.race([final.promise, Promise.allSettled(examined).then(() => fallback)]);
}

function unreachable(id: string, cause: unknown): RaftLiteError {
  const message = `node ${id} is unreachable or crashed while responding; it may have executed the request`;
  return unreachableError(message, "unknown", cause);
}

/** Whether `error` is a RaftLiteError. The check uses its properties, because Workers RPC does not preserve its class. */
function isOwnError(error: unknown): boolean {
  const { code, status } = fieldsOf(error);
  return typeof code === "string" && typeof status === "number";
}

function allowsRetry(retry: FrontRetry, isRepeatable: boolean): boolean {
  return retry === "yes" || (retry === "ifRepeatable" && isRepeatable);
}
