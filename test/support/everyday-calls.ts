import { expect } from "vitest";
import type { Client } from "../../shared/client/client.ts";

/** Checks `putJson`, `increment` and `take` at any kind of node. */
export async function expectEverydayCalls(client: Client): Promise<void> {
  const { modifyIndex } = await client.putJson("flags", { beta: true }, { cas: 0, flags: 7 });
  expect(await client.putJson("flags", null, { cas: 0 })).toMatchObject({ ok: false, modifyIndex });
  const taken = await Promise.all([1, 2, 3, 4].map(() => client.take("flags")));
  expect(taken.flatMap((entry) => (entry ? [[entry.json(), entry.flags]] : []))).toEqual([
    [{ beta: true }, 7],
  ]);

  expect(await client.increment("tries", { expireInMs: 60_000 })).toBe(1);
  const { expiresAt } = (await client.get("tries"))!;
  expect(expiresAt).toBeInstanceOf(Date);
  const counts = await Promise.all(
    [1, 2, 3, 4].map(() => client.increment("tries", { by: 2, expireInMs: 5000 })),
  );
  expect(counts.toSorted()).toEqual([3, 5, 7, 9]);
  const entry = await client.take("tries");
  expect([entry?.text(), entry?.expiresAt, await client.get("tries")]).toEqual(["9", expiresAt, null]);

  const lock = await client.lock("held", { holder: "1" });
  for (const call of [client.take("held"), client.increment("held")].map((one) =>
    one.catch((error) => error),
  ))
    expect(await call).toMatchObject({ code: "bad-key", outcome: "none" });
  await lock.release();
}
