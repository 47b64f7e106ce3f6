import { DurableObject, env } from "cloudflare:workers";
import { RaftLiteError } from "../../../exports/main.ts";
import { createRaftGroups } from "../../../exports/worker.ts";
import { ledger } from "../../system/compat/support/ledger.ts";

/**
 * Serves key-value groups and state machine groups. test/system/compat also runs this file on release 0.3 (b6b6f25), so it
 * uses only that release's exports.
 */

const stores = createRaftGroups(DurableObject, { env, binding: "STORES" });
export class Store extends stores.Member {}

const ledgers = createRaftGroups(DurableObject, {
  env,
  binding: "LEDGERS",
  machine: ledger,
  path: "/ledgers",
});
export class Ledger extends ledgers.Member {}

export default {
  /** `POST /call/NAME/METHOD` calls a ledger's handle with the JSON of the body. */
  async fetch(request: Request): Promise<Response> {
    const [, route, name, method] = new URL(request.url).pathname.split("/");
    if (route !== "call") return await (route === "ledgers" ? ledgers : stores).fetch(request);
    const handle = ledgers.getByName(name!);
    try {
      return Response.json(await handle[method as keyof typeof handle](await request.json<never>()));
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json(error.code, { status: error.status });
    }
  },
};
