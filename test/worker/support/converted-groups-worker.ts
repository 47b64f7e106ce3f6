import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "../../../exports/worker.ts";
import { ledgerObject } from "../../system/compat/support/ledger-object.ts";

/** released-groups-worker.ts, with members whose ledger is an object. With the variable LEGACY they convert it. */

export { default, Store } from "./released-groups-worker.ts";

const machine = ledgerObject("LEGACY" in env);
const ledgers = createRaftGroups(DurableObject, {
  env,
  binding: "LEDGERS",
  machine,
  path: "/ledgers",
});
export class Ledger extends ledgers.Member {}
