import { parseArgs } from "node:util";
import type { StateMachine } from "../../../../exports/node.ts";
import { startNode } from "../../../../exports/node-host.ts";
import { ledger } from "./ledger.ts";

/** A process with a ledger, for ledger-nodes.ts. With the program `released` it runs on 0.3 too. */

const text = { type: "string" } as const;
const { values } = parseArgs({
  allowPositionals: true,
  options: { id: text, port: text, peers: text, join: text, program: text, "election-timeout": text },
});
const { id, port, peers, join, program } = values;
const object =
  program === "released" ? null : (await import("./ledger-object.ts")).ledgerObject(program === "converting");
const [min, max] = (values["election-timeout"] ?? "150-300").split("-").map(Number) as [number, number];

const node = await startNode<StateMachine>({
  id: id!,
  port: Number(port),
  dataDir: `.raft-lite/${id}`,
  peers: peers?.split(","),
  join: join?.split(","),
  timings: { electionTimeoutMinMs: min, electionTimeoutMaxMs: max },
  stateMachine: (object ?? ledger).create(),
  log: console.log,
  fetch(request, own) {
    const [, route, name] = new URL(request.url).pathname.split("/");
    if (route !== "read") return undefined;
    const read = name === "reminder" ? object!.reads.reminder() : ledger.reads.all();
    return own.read(read as (machine: unknown) => unknown).then((value) => Response.json(value));
  },
  ...(object && {
    async alarm(own) {
      console.log("ringing");
      if (program === "hanging") await new Promise(() => {});
      await own.execute(object.commands.reminded(own.id));
    },
  }),
});
process.once("SIGINT", () => void node.stop().then(() => process.exit(0)));
