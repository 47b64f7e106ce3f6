import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { createClient } from "../../../exports/client-node.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

test.for(["released", "replaced"])(
  "a registration keeps a process alive until it is %s",
  { tags: "long" },
  async (end, { sandbox }) => {
    const node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A") });
    sandbox.atEnd(() => node[Symbol.asyncDispose]());
    // The unreferenced timer fires only if the registration keeps the process alive. A leftover timer of an hour's TTL would
    // keep it from ending.
    const program = `import { createClient } from "${new URL("../../../exports/client-node.ts", import.meta.url)}";
      const me = await createClient({ nodes: ["${node.url}"] }).register("me", "up", { ttlMs: 3_600_000 });
      setTimeout(() => { console.log("alive"); if (${end === "released"}) me.release(); }, 500).unref();
      process.on("exit", () => console.log(me.ended.reason?.code));`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
    onTestFinished(() => void child.kill());
    let output = "";
    child.stdout.on("data", (chunk) => (output += chunk));
    const closed = once(child, "close");
    await Promise.race([once(child.stdout, "data"), closed]);
    // The successor stays until the child has ended. A slow child would otherwise find the key absent, and store it again.
    const successor =
      end === "replaced" ? await createClient({ nodes: [node.url] }).register("me", "new") : null;
    await until("the child's end", () => child.exitCode !== null).finally(() => successor?.release());
    expect([await closed, output]).toEqual([[0, null], `alive\n${end}\n`]);
  },
);
