import { nodeHttpHost } from "../../ec2-node/http/http-host.ts";
import { Protection } from "../../ec2-node/http/protection.ts";
import type { HttpServer } from "../../ec2-node/http/server.ts";
import { listen } from "../../ec2-node/http/server.ts";
import { withPage } from "../../ec2-node/http/with-page.ts";
import { credentialTest } from "../../shared/http/access/auth.ts";
import { behindPageRules } from "../../shared/http/browser/page-gate.ts";
import { isProbe } from "../../shared/http/browser/page-rules.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { errorReply } from "../../shared/http/reply.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import type { ExecuteChaos } from "../chaos/routes.ts";
import { answerChaos } from "../chaos/routes.ts";
import { secretOf } from "../support/arguments/secrets.ts";
import type { LocalNode, StartOptions } from "./start-options.ts";

/**
 * Serves the web page and the chaos routes on the ports of stopped nodes. Otherwise, once all nodes are stopped, no server
 * could receive the request to restart a node. Skips a port that another program has taken meanwhile.
 */
export async function holdPorts(
  options: StartOptions,
  stopped: readonly LocalNode[],
  execute: ExecuteChaos,
): Promise<HttpServer[]> {
  const { host, nodes, pages } = options;
  const secret = secretOf(process.env.RAFT_SECRET) ?? undefined;
  const hasSecret = credentialTest({ secret });
  const rules = {
    ...pages,
    members: () => nodes.map(({ url }) => url),
    passesUnderAnyName: (request: HttpRequest) => hasSecret(request) || isProbe(request),
    acceptsPrivateNames: !options.isProtected && !isLoopback(host),
  };
  const refuse = (request: HttpRequest, error: unknown) => errorReply(nodeHttpHost, request, error);
  const servers = stopped.map(async ({ id, port }): Promise<HttpServer> => {
    const details = { outcome: "none", nodes: nodes.map((node) => node.id), addresses: rules.members() };
    const message = `node ${id} is stopped; start it with POST /${id}/chaos/start`;
    const refusal = httpError(503, "stopped", message, details);
    const answer = (request: HttpRequest) =>
      answerChaos(request, id, execute).then(
        (reply) => reply ?? refuse(request, refusal),
        (error) => refuse(request, error),
      );
    const handler = withPage(behindPageRules(nodeHttpHost, rules, answer, refuse));
    const protection = options.isProtected ? protectionOf(id, secret) : undefined;
    const server = await listen({ host, port, handler, protection }).catch((error: unknown) => {
      protection?.close();
      throw error;
    });
    return { ...server, close: (graceMs) => server.close(graceMs).finally(() => protection?.close()) };
  });
  return (await Promise.allSettled(servers)).flatMap((one) =>
    one.status === "fulfilled" ? [one.value] : [],
  );
}

/** Protects a stopped node's port as the node did. All of its peers are on this machine. */
function protectionOf(id: string, secret: string | undefined): Protection {
  return new Protection({
    node: { id, clusterId: null, knownAddresses: () => [], standingOf: () => null },
    routes: "all",
    secret,
    listeners: [],
    onRefused: () => undefined,
  });
}
