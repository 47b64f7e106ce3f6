import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

const { modifyIndex } = await client.put("greeting", "hello");
console.log((await client.get("greeting"))?.modifyIndex === modifyIndex); // true

// Write only if the key is unchanged.
console.log((await client.put("greeting", "hi", { cas: modifyIndex })).ok); // true
console.log((await client.put("greeting", "ho", { cas: modifyIndex })).ok); // false

await client.batch([{ put: "dir/a", value: "1" }, { put: "dir/b", value: Uint8Array.of(0, 255) }], { atomic: true });
console.log(await client.keys("dir/")); // [ 'dir/a', 'dir/b' ]
await client.deleteAll("dir/");
console.log(await client.get("dir/a")); // null
