import { connect, watch } from "raft-lite/client";
import type { show } from "./show.ts";

const friday = connect<typeof show>({ nodes: ["http://localhost:8787/g/friday"], token: "TOKEN" });
await friday.book({ seat: "3A", who: "ann" });
for await (const who of watch(friday, "holder", "3A")) console.log(who);
