import { nodeHttpHost } from "../../ec2-node/http/http-host.ts";
import type { ChaosOperation } from "../../shared/http/admin/chaos-route.ts";
import { chaosOperation, checkChaosMethod } from "../../shared/http/admin/chaos-route.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { jsonReply } from "../../shared/http/reply.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import type { ChaosResult } from "./messages.ts";

export type ExecuteChaos = (id: string, operation: ChaosOperation) => Promise<ChaosResult>;

/**
 * Handles /chaos/… for the node `self`. Also handles /ID/chaos/… for another node, because a stopped node cannot respond
 * itself. Returns undefined for any other path. Throws RaftLiteErrors.
 */
export async function answerChaos(
  request: HttpRequest,
  self: string,
  execute: ExecuteChaos,
): Promise<Response | undefined> {
  const [, id = self, path = ""] = /^(?:\/([\w-]+))?(\/chaos\b.*)$/.exec(new URL(request.url).pathname) ?? [];
  const operation = chaosOperation(path);
  if (operation === null) return undefined;
  checkChaosMethod(operation, request.method);
  const result = await execute(id, operation);
  if ("refused" in result) throw httpError(409, "chaos-refused", result.refused);
  return jsonReply(nodeHttpHost, operation === "state" ? result : { ok: true });
}
