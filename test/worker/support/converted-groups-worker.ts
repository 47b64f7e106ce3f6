import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "../../../exports/worker.ts";
import { ledgerObject } from "../../system/compat/support/ledger-object.ts";

/**
 * A variant of released-groups-worker.ts whose ledger uses `defineObject`. If the variable LEGACY is set, the members
 * convert their existing ledger to it.
 */

export { default, Store } from "./released-groups-worker.ts";

const machine = ledgerObject("LEGACY" in env);
const ledgers = createRaftGroups(DurableObject, {
  env,
  binding: "LEDGERS",
  machine,
  path: "/ledgers",
});
export class Ledger extends ledgers.Member {}
