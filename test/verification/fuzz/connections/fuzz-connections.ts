import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { createCa } from "../../../../cli/certs/issue.ts";
import { fetchTrusting } from "../../../../ec2-node/tls/fetch-trusting.ts";
import { Random } from "../../../../sim/random.ts";
import { writeSet } from "../../../ec2-node/tls/support.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { LIMIT_MS, until } from "../../../support/until.ts";
import { problemOf } from "./judge.ts";
import { KNOWN_KEYS, knownValue, planOf } from "./plan.ts";
import { play } from "./play.ts";

/** `open` has no credentials. The others have tokens and a secret. Each node has a client port too. */
export const SETUPS = ["open", "tokens", "tls"] as const;
export type Setup = (typeof SETUPS)[number];

/** It is valid on all routes. */
const SECRET = "secret".repeat(5);
const AT_ONCE = 20;

export interface Findings {
  /** The first thing that went wrong, or null. */
  readonly problem: string | null;
  /** The statuses of all judged responses. */
  readonly statuses: ReadonlySet<number>;
}

/** Sends a real node `count` odd connections. The seed determines their bytes, but not their timing. */
export async function fuzzConnections(
  sandbox: Sandbox,
  setup: Setup,
  seed: number,
  count: number,
  checks: "everything" | "survival" = "everything",
): Promise<Findings> {
  const { node, ports, tls, ask } = await startNode(sandbox, setup);
  const index = Number((await ask("GET", "/v1/kv/known/?keys")).headers.get("x-consul-index"));
  const statuses = new Set<number>();
  const round = async (first: number): Promise<string | null> => {
    const connections = await Promise.all(
      Array.from({ length: AT_ONCE }, async (_, at) => {
        const random = new Random(seed, `${setup} connection ${first + at}`);
        const plan = planOf(random, `${first}/${at}`, SECRET, index);
        // Some clients of a TLS port have no certificate, or send plain HTTP.
        const client = tls && random.chance(0.8) ? random.pick([tls, tls, { ca: tls.ca }]) : undefined;
        return {
          plan,
          played: await play(plan, random.pick(ports), client, checks === "survival" ? 100 : LIMIT_MS),
        };
      }),
    );
    const stored = await ask("PUT", "/v1/kv/alive")
      .then(() => ask("GET", `/v1/kv/written/${first}/?keys`))
      .then(async (reply) => new Set(reply.ok ? ((await reply.json()) as string[]) : []))
      .catch(async (error) => {
        await until("the node's exit", () => node.ending !== null).catch(() => undefined);
        return node.ending === null ? `the node serves no more: ${error}` : `the node exited: ${node.stderr}`;
      });
    if (typeof stored === "string") return stored;
    if (checks === "survival") return null;
    if (node.stderr !== "") return `the node printed: ${node.stderr}`;
    for (const [at, { plan, played }] of connections.entries()) {
      for (const { status } of played.responses) statuses.add(status);
      const problem = problemOf(plan, played, stored);
      if (problem === null) continue;
      const packets = plan.packets.map((bytes) =>
        bytes.toString("latin1").replace(/(.{1,6}?)\1{50,}/gs, "$1…"),
      );
      return `connection ${first + at}: ${problem}\n${JSON.stringify({ packets, ...played }, null, 1).slice(0, 4000)}`;
    }
    return null;
  };
  let problem: string | null = null;
  for (let first = 0; first < count && problem === null; first += AT_ONCE) problem = await round(first);
  return { problem, statuses };
}

async function startNode(sandbox: Sandbox, setup: Setup) {
  const ports = await sandbox.ports(2);
  const directory = sandbox.folder(setup);
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const words = [
    "node",
    "--id",
    "A",
    "--host",
    "127.0.0.1",
    "--port",
    `${ports[0]}`,
    "--client-port",
    `${ports[1]}`,
  ];
  if (setup !== "open")
    words.push("--token-file", file("token", "token".repeat(6)), "--secret-file", file("secret", SECRET));
  const set = setup === "tls" ? await writeSet(directory, await createCa()) : undefined;
  if (set)
    words.push(
      "--tls-cert",
      set.files.certFile,
      "--tls-key",
      set.files.keyFile,
      "--tls-ca",
      set.files.caFile,
    );
  const node = sandbox.raftLite(setup, words, { cwd: directory });
  await node.line(/Became Leader/);
  const ask = async (method: string, path: string, body?: string): Promise<Response> => {
    const url = `${set ? "https" : "http"}://127.0.0.1:${ports[0]}${path}`;
    const init = {
      method,
      headers: { authorization: `Bearer ${SECRET}` },
      signal: AbortSignal.timeout(LIMIT_MS),
    };
    const reply = await fetchTrusting(set && [set.pem.ca], new Request(url, { ...init, body: body ?? null }));
    if (!reply.ok && reply.status !== 404) throw new Error(`${method} ${path}: ${await reply.text()}`);
    return reply;
  };
  for (let number = 0; number < KNOWN_KEYS; number++)
    await ask("PUT", `/v1/kv/known/${number}`, knownValue(number));
  return { node, ports, tls: set?.pem as ConnectionOptions | undefined, ask };
}
