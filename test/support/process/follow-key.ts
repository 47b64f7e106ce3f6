import { expect } from "vitest";
import { createClient } from "../../../ec2-node/client/client.ts";
import { until } from "../until.ts";
import type { Sandbox } from "./sandbox-test.ts";

/** Changes and deletes the key `x` under a watch of the Node client, which must yield each state and report no retry. */
export async function expectWatchFollows(sandbox: Sandbox, url: string): Promise<void> {
  const client = createClient({ nodes: [url], timeoutMs: 30_000 });
  await client.put("x", "0");
  const retries: unknown[] = [];
  const seen: (string | null)[] = [];
  const watch = client.watch("x", { onRetry: (error) => retries.push(error) });
  sandbox.atEnd(() => watch.return());
  void (async () => {
    for await (const { entry } of watch) seen.push(entry?.text() ?? null);
  })();
  await until("the first state", () => seen.length > 0);
  for (const value of ["1", null, "2"]) {
    await (value === null ? client.delete("x") : client.put("x", value));
    await until(`the watch yields ${value}`, () => seen.at(-1) === value);
  }
  await watch.return();
  expect([seen, retries]).toEqual([["0", "1", null, "2"], []]);
}
