import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { serve } from "../http/watch/support.ts";

test("a client that was imported under fake timers works once they are off", { tags: "long" }, async () => {
  const { server, set } = await serve({ isHealthy: () => true });
  set("x", "v".repeat(200_000));
  const program = `import { createRequire } from "node:module";
    import timers from "node:timers";
    const real = [process.nextTick, timers.setImmediate];
    process.nextTick = timers.setImmediate = () => {};
    const { createClient } = createRequire("${import.meta.url}")("../../../exports/client-node.ts");
    [process.nextTick, timers.setImmediate] = real;
    console.log((await createClient({ nodes: ["${server.url}"] }).get("x")).text().length);`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
  expect(stdout).toBe("200000\n");
});
