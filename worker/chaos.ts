import type { ChaosAction, ChaosState } from "../shared/chaos.ts";
import { guards } from "../shared/http/access/auth.ts";
import { chaosOperation, checkChaosMethod } from "../shared/http/admin/chaos-route.ts";
import { webHost } from "../shared/http/host.ts";
import { errorReply, jsonReply } from "../shared/http/reply.ts";
import type { Config } from "./config.ts";

/** `stop` and `cut` survive an eviction. `crash` ends the object soon after it resolves. */
interface ObjectFaults extends Readonly<Record<ChaosAction, () => Promise<void>>> {
  state(): ChaosState;
}

/** Answers GET /chaos and POST /chaos/ACTION, guarded by a token with all rights; null for any other path. */
export function chaosRoutes(
  config: Pick<Config, "secret" | "token">,
  faults: ObjectFaults,
): (request: Request) => Promise<Response | null> {
  const guard = guards(config);
  return async (request) => {
    const action = chaosOperation(new URL(request.url).pathname);
    if (action === null) return null;
    try {
      guard.client(request).checkAll();
      checkChaosMethod(action, request.method);
      if (action === "state") return jsonReply(webHost, faults.state());
      await faults[action]();
      return jsonReply(webHost, { ok: true });
    } catch (error) {
      return errorReply(webHost, request, error);
    }
  };
}
