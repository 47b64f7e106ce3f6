import { RaftLiteError } from "../shared/errors.ts";
import { behindPageRules } from "../shared/http/browser/page-gate.ts";
import { asksForPage, pageUnless } from "../shared/http/browser/page-reply.ts";
import { webHost } from "../shared/http/host.ts";
import { CLIENT_BODY_LIMIT_BYTES } from "../shared/http/limits.ts";
import { PAGE_HTML } from "../shared/http/page-html.ts";
import { isRouteSegment } from "../shared/ids.ts";
import { members } from "../shared/json.ts";
import type { Config, ConfiguredNode } from "./config.ts";
import { badConfiguration } from "./config.ts";
import { drain, refuse } from "./drain.ts";
import { LEADER_HEADER, NOT_RUNNING_HEADER } from "./headers.ts";
import { pageRulesOf } from "./page-rules.ts";

/** Sends a request to a node. Rejects when the node died or cannot be reached. */
export type CallObject = (node: ConfiguredNode, request: Request) => Promise<Response>;

interface ObjectResponse {
  readonly response: Response;
  /** false: the node does not run, so it has certainly not carried out the request. */
  readonly isRunning: boolean;
}

/** See `RaftWorkerOptions` in create-raft-worker.ts. */
export interface FrontOptions {
  readonly path: string;
  readonly routes: readonly string[];
}

/**
 * The Worker in front of the objects. `/A/status` is `/status` of node A; for `/status` it picks a node. A header of
 * the objects' replies names the leader, so that most requests go there without a second hop.
 */
export class Front {
  readonly #config: Config;
  readonly #call: CallObject;
  readonly #options: FrontOptions;
  #leader: string | null = null;
  /** Nodes that did not run, or were no members, at their last request. */
  readonly #idle = new Set<string>();
  #turn = 0;
  /** Answers a client. Never rejects. */
  readonly handle: (request: Request) => Promise<Response>;

  constructor(config: Config, call: CallObject, options: FrontOptions = { path: "", routes: [] }) {
    this.#config = config;
    this.#call = call;
    this.#options = options;
    const answer = async (request: Request) => {
      const reply = await this.#route(request).catch((error) => refuse(request, error));
      return !reply.ok && this.#asksForPage(request) ? pageUnless(reply, webHost, PAGE_HTML) : reply;
    };
    this.handle = behindPageRules(webHost, pageRulesOf(config), answer, refuse);
  }

  /** The page is at the Worker's own path, and at that of each node. */
  #asksForPage(request: Request): boolean {
    const { path } = this.#options;
    const { pathname } = new URL(request.url);
    const bases = [path, ...this.#config.nodes.map(({ id }) => `${path}/${id}`)];
    return bases.some(
      (base) => pathname.startsWith(base) && asksForPage(request, pathname.slice(base.length)),
    );
  }

  async #route(whole: Request): Promise<Response> {
    const { path, routes } = this.#options;
    const { nodes, chaos } = this.#config;
    const request = path === "" ? whole : below(path, whole);
    const first = new URL(request.url).pathname.split("/", 2)[1] ?? "";
    const node = nodes.find(({ id }) => id === first);
    if (node !== undefined) return (await this.#ask(node, below(`/${first}`, request))).response;
    const isKnown = first === "" || isRouteSegment(first) || routes.includes(first);
    const needsNode = first === "chaos" && chaos;
    if (isKnown && !needsNode) return await this.#askAny(request);
    const what = needsNode
      ? `name the node: ${path}/${nodes[0]?.id}/chaos/stop`
      : `there is no node and no route of the name "${first}"`;
    const ids = nodes.map(({ id }) => id);
    const message = `${what}; the nodes are ${ids.join(", ")}`;
    throw new RaftLiteError("unknown-node", message, { status: 404, details: { nodes: ids } });
  }

  async #ask(node: ConfiguredNode, request: Request): Promise<ObjectResponse> {
    let response: Response;
    try {
      response = await this.#call(node, request);
    } catch (error) {
      if (this.#leader === node.id) this.#leader = null;
      throw unreachable(node.id, error);
    }
    if (node.url !== null) return { response, isRunning: true };
    const leader = response.headers.get(LEADER_HEADER);
    const isRunning = !response.headers.has(NOT_RUNNING_HEADER);
    if (leader !== null) this.#leader = leader;
    else if (this.#leader === node.id) this.#leader = null;
    if (this.#leader !== null) this.#idle.delete(this.#leader);
    if (isRunning) this.#idle.delete(node.id);
    else this.#idle.add(node.id);
    const bare = new Response(response.body, response);
    bare.headers.delete(LEADER_HEADER);
    bare.headers.delete(NOT_RUNNING_HEADER);
    return { response: bare, isRunning };
  }

  /** Asks one node, and another only when the first has certainly not carried out the request. */
  async #askAny(request: Request): Promise<Response> {
    const repeat = await repeatable(request);
    const isSafe = isRead(request);
    let last: ObjectResponse | null = null;
    let failure: unknown = null;
    for (const node of this.#inOrder()) {
      try {
        last = await this.#ask(node, repeat === null ? request : repeat());
      } catch (error) {
        if (!isSafe) throw error;
        failure = error;
        continue;
      }
      if (last.isRunning || repeat === null) return last.response;
    }
    if (last === null) throw failure;
    return last.response;
  }

  /**
   * Calls a method of the objects' class at one object, and at another only when the first call has certainly changed
   * nothing, or may be repeated. Rejects with the last error.
   */
  async callMethod<Result>(
    call: (object: ConfiguredNode) => PromiseLike<Result>,
    isRepeatable: boolean,
  ): Promise<Result> {
    let failure: unknown = badConfiguration(
      "RAFT_NODES names no Durable Object whose method could be called",
    );
    for (const node of this.#inOrder()) {
      if (node.url !== null) continue;
      try {
        const result = await call(node);
        this.#idle.delete(node.id);
        return result;
      } catch (error) {
        failure = error;
        const isIdle = IDLE_CODES.includes(members(error).code);
        if (isIdle) this.#idle.add(node.id);
        const askOthers = isIdle ? "yes" : mayAskOthers(error);
        if (askOthers === "no") break;
        if (this.#leader === node.id) this.#leader = null;
        if (askOthers === "ifRepeatable" && !isRepeatable) break;
      }
    }
    throw failure;
  }

  /**
   * The leader first, then the other objects in turn, then nodes elsewhere, which are further away. Nodes that could
   * not serve their last request come last.
   */
  #inOrder(): ConfiguredNode[] {
    const { nodes } = this.#config;
    const start = this.#turn++ % nodes.length;
    const turned = [...nodes.slice(start), ...nodes.slice(0, start)];
    const rank = ({ id, url }: ConfiguredNode) => {
      if (this.#idle.has(id)) return 3;
      return id === this.#leader ? 0 : url === null ? 1 : 2;
    };
    return turned.sort((a, b) => rank(a) - rank(b));
  }
}

/** The request without `path` at the beginning of its own. Throws `unknown-route` for a request of another path. */
function below(path: string, request: Request): Request {
  const { origin, pathname } = new URL(request.url);
  if (pathname !== path && !pathname.startsWith(`${path}/`)) {
    const message = `the cluster is served under ${path}, e.g. ${path}/status`;
    throw new RaftLiteError("unknown-route", message, { status: 404 });
  }
  const rest = request.url.slice(origin.length + path.length);
  return new Request(`${origin}${rest.startsWith("/") ? "" : "/"}${rest}`, request);
}

/**
 * Returns a function that makes the same request again; null where the body is too long to be kept, or of unknown
 * length.
 */
async function repeatable(request: Request): Promise<(() => Request) | null> {
  const { method, headers, url, signal } = request;
  let body: BodyInit | null = null;
  if (isRead(request)) {
    // The body of a read has no meaning, and fetch allows none.
    await drain(request);
  } else if (request.body !== null) {
    const length = Number(headers.get("content-length") ?? Number.NaN);
    if (!(length <= CLIENT_BODY_LIMIT_BYTES)) return null;
    body = (await webHost.readBody(request, CLIENT_BODY_LIMIT_BYTES)) as BodyInit;
  }
  return () => new Request(url, { method, headers, body, signal, redirect: "manual" });
}

function isRead({ method }: Request): boolean {
  return method === "GET" || method === "HEAD";
}

function unreachable(id: string, cause: unknown): RaftLiteError {
  const message = `node ${id} does not answer, or died while it did; it may have carried out what it was asked`;
  const details = { outcome: "unknown" };
  return new RaftLiteError("node-unreachable", message, { status: 503, details, cause });
}

/** The node did not run, or is no member, so other nodes should be asked first from now on. */
const IDLE_CODES: readonly unknown[] = ["stopped", "failed", "opening", "unknown-node", "not-a-member"];

/**
 * Whether another node may be asked after a program's own method has failed; `ifRepeatable`: only when the call may be
 * carried out twice. An error that came by RPC has lost its class, but not its properties: `code`, `status` and
 * `details` of a RaftLiteError; `remote` when the method threw it, and not the platform; `overloaded` when the object
 * must not be called again now (developers.cloudflare.com, "Durable Objects", "Error handling").
 */
function mayAskOthers(error: unknown): "yes" | "ifRepeatable" | "no" {
  const { code, status, details, remote, overloaded } = members(error);
  if (typeof code !== "string" || typeof status !== "number") {
    // The program's own errors would be the same at every node. The platform's do not say how far the method came.
    return remote === true || overloaded === true ? "no" : "ifRepeatable";
  }
  const { outcome, applied } = members(details);
  if (status < 500 || applied === true) return "no";
  return outcome === "none" ? "yes" : "ifRepeatable";
}
