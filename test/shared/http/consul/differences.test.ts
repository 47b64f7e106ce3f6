import { expect, test } from "vitest";
import { Caller } from "./support.ts";

test("the key routes differ from Consul's in the ways that docs/guides/consul.md lists", async () => {
  const api = await Caller.open("A");
  await api.put("kv/a//b", "1");
  expect((await api.get("kv/?keys")).body).toEqual(["a//b"]);
  expect(await api.get("kv/a/b")).toMatchObject({ status: 404, body: { status: 404 } });

  const { index } = await api.get("kv/a//b");
  const answer = api.send("GET", `kv/a//b?raw&index=${index}&wait=0s`);
  const before = api.world.now;
  expect((await api.world.answer(answer)).text).toBe("1");
  expect(api.world.now - before).toBeLessThan(1000);
});
