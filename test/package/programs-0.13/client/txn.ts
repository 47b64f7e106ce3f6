import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

const { ok, entries } = await client.txn([
  { verb: "check-not-exists", key: "users/ada" },
  { verb: "set", key: "users/ada", value: "admin" },
  { verb: "get-tree", key: "users/" },
]);
console.log(ok); // true
console.log(entries.at(-1)?.text()); // admin
