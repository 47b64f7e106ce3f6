import type { Settings } from "../../../worker/config/settings.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";
import type { ClusterPlan } from "../../verification/fuzz/portable/fuzz.ts";
import type { Reply, SentRequest } from "../../verification/fuzz/portable/request.ts";
import type { Pending, Target } from "../../verification/fuzz/portable/target.ts";

export const SECRET = "s3cret";

const ORIGIN = "http://example.com";
const OPEN = "open";

/** Returns the names of a cluster's Durable Objects. Each name encodes the cluster, its nodes and its token. */
function namesOf(ids: readonly string[], run: number, token: string | null): string[] {
  return ids.map((id) => [id, run, ids.join(""), token ?? OPEN].join("-"));
}

/** Returns the settings that a Durable Object's name encodes. */
export function settingsOf(name: string): Settings {
  const [, run = "", ids = "", token = OPEN] = name.split("-");
  const names = namesOf([...ids], Number(run), token);
  return {
    RAFT_NODES: names.map((one) => `${one}=do`).join(","),
    // These timings are so long that a stall of a second or two causes no election.
    RAFT_HEARTBEAT: "200",
    RAFT_ELECTION_TIMEOUT: "3000-3500",
    RAFT_SECRET: SECRET,
    ...(token !== OPEN && { RAFT_TOKEN: token }),
  };
}

/** Creates a cluster of Durable Objects, which gets its requests through the Worker. */
export function fuzzedTarget(namespace: object, run: number, { ids: letters, token }: ClusterPlan): Target {
  const ids = namesOf(letters, run, token);
  const worker = createRaftWorker();
  const env = { ...settingsOf(ids[0]!), RAFT: namespace };
  const ask = (request: Request) => worker.fetch(request, env);
  return {
    ids,
    secret: SECRET,
    token,
    keepsPaths: false,
    maxPassMs: 60,
    settledMs: 2000,
    send: (node, request) => send(ask, ids[node]!, request),
    until: async (isTrue, limitMs) => {
      const end = Date.now() + limitMs;
      while (!isTrue()) {
        if (Date.now() > end) return false;
        await sleep(1);
      }
      return true;
    },
    pass: sleep,
    now: () => Date.now(),
  };
}

/** Sends a request to a node. The body is dropped for GET and HEAD, where fetch forbids it. */
function send(
  ask: (request: Request) => Promise<Response>,
  id: string,
  { method, target, headers, body }: SentRequest,
): Pending {
  const leaving = new AbortController();
  const pending: { reply: Reply | null; failure: unknown; abandon: () => void } = {
    reply: null,
    failure: undefined,
    abandon: () => leaving.abort(),
  };
  const hasBody = body !== null && method !== "GET" && method !== "HEAD";
  // Resolve dot segments before prepending the node's name, or the path could lead to another node.
  const { pathname, search } = new URL(`${ORIGIN}${target}`);
  const request = new Request(`${ORIGIN}/${id}${pathname}${search}`, {
    method,
    headers: headers as [string, string][],
    body: hasBody ? Uint8Array.from(body) : null,
    signal: leaving.signal,
  });
  ask(request)
    .then(async (response) => {
      const bytes = new Uint8Array(await response.arrayBuffer());
      pending.reply = { status: response.status, headers: new Map(response.headers), bytes };
    })
    .catch((error: unknown) => {
      pending.failure = error ?? "rejected";
    });
  return pending;
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
