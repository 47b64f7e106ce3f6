import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

for (const id of ["01", "02", "03", "04"]) await client.put(`posts/${id}`, "text");
for await (const entry of client.scan("posts/", { reverse: true, limit: 2, after: "posts/04" })) {
  console.log(entry.key); // posts/03, then posts/02
}
