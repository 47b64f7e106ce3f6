import { expect, test } from "vitest";
import { twoClients } from "../lock/support.ts";

const LIMIT = 1 << 20;
const long = { tags: "long" };

test.for([
  ["quotes", '"'.repeat(LIMIT)],
  ["control characters", "\u0001".repeat(200_000)],
  ["bytes", new Uint8Array(LIMIT).fill(200)],
] as const)("put stores a large value of %s, with the results of a small one", long, async ([, value]) => {
  const { client, get } = await twoClients();
  const key = "a/../b c";
  const flags = 2n ** 64n - 1n;
  const { ok, modifyIndex } = await get(client.put(key, value, { cas: 0, flags }));
  const entry = (await get(client.get(key)))!;
  expect([ok, entry.modifyIndex, entry.exactFlags]).toEqual([true, modifyIndex, flags]);
  expect(Buffer.from(value).equals(entry.value)).toBe(true);
  expect(await get(client.put(key, value, { cas: 0 }))).toEqual({
    ok: false,
    modifyIndex,
    code: "cas-failed",
  });
});

test("concurrent updates of a large value all take effect, and keep its flags", long, async () => {
  const { client, get } = await twoClients();
  await get(client.putJson("big", '"'.repeat(LIMIT / 2 - 2), { flags: 7 }));
  const append = () => client.update("big", (entry) => `${entry!.text()} `);
  const [first, second] = await get(Promise.all([append(), append()]));
  const entry = (await get(client.get("big")))!;
  expect([entry.value.length, entry.flags]).toEqual([LIMIT, 7]);
  expect(entry.modifyIndex).toBe(Math.max(first!.modifyIndex, second!.modifyIndex));
  await expect(get(append())).rejects.toMatchObject({ code: "body-too-large", outcome: "none" });
});

test("a batch keeps the limit of its JSON", long, async () => {
  const { client, get } = await twoClients();
  await expect(get(client.batch([{ put: "a", value: '"'.repeat(LIMIT / 2) }]))).rejects.toMatchObject({
    code: "body-too-large",
  });
});
