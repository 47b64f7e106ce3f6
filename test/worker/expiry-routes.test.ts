import { exports } from "cloudflare:workers";
import { expect, it } from "vitest";
import { createClient } from "../../shared/client/client.ts";
import { leaderOf, ORIGIN } from "./support/cluster.ts";
import { Stage } from "./support/stage.ts";

async function checkExpiry(base: string, fetch: (request: Request) => Promise<Response>): Promise<void> {
  const client = createClient({ nodes: [base], fetch });
  const put = async (query: string, body: string) => {
    const reply = await fetch(new Request(`${base}/v1/kv/a?${query}`, { method: "PUT", body }));
    return [reply.status, await reply.json()];
  };
  expect(await put("expire-in=1h&cas=0&flags=7", "1")).toEqual([200, true]);
  expect(await put("expire-in=5", "1")).toMatchObject([400, { code: "bad-expiry" }]);
  expect(await put("expire-in=1h", "x".repeat(750_001))).toMatchObject([413, { code: "value-too-large" }]);
  await client.put("b", "1", { expireInMs: 3_600_000 });
  for (const { key, flags, expiresAt } of await client.list("")) {
    expect(Math.round((Number(expiresAt) - Date.now()) / 600_000)).toBe(6);
    await client.update(key, () => "2");
    expect(await client.get(key)).toMatchObject({ flags, expiresAt, value: Uint8Array.of(50) });
  }
  expect(await client.keys("")).toEqual(["a", "b"]);
  await client.deleteAll("", { all: true });
}

it("a cluster of Durable Objects takes expiring puts over HTTP and from the client", async () => {
  await leaderOf();
  const worker = (exports as unknown as { default: Fetcher }).default;
  await checkExpiry(ORIGIN, (request) => worker.fetch(request));
});

it("a group takes expiring puts over HTTP and from the client, also as its first write", async () => {
  const stage = new Stage();
  await checkExpiry(`${ORIGIN}/g/room`, (request) => stage.groups.fetch(request));
});
