import { runInDurableObject } from "cloudflare:test";
import { expect, it, vi } from "vitest";
import { until } from "../support/until.ts";
import { testEnv } from "./support/cluster.ts";

/** Without support/between-files.ts this file, and with it the run, would never end. */
it("a Durable Object that keeps logging does not prevent its test file from finishing", async () => {
  const log = vi.spyOn(console, "log");
  await runInDurableObject(testEnv.PLAIN.getByName("printer"), () => {
    setInterval(() => console.log("still here"), 1);
  });
  await until("it has printed", async () => (log.mock.calls.length > 5 ? true : undefined));
  log.mockRestore();
  expect(vi.isMockFunction(console.log)).toBe(false);
});
