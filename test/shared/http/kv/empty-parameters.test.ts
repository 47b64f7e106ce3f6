import { expect, test } from "vitest";
import { Caller } from "../consul/support.ts";

test("a read ignores an empty ?index or ?wait", async () => {
  const api = await Caller.open("A");
  await api.put("kv/a", "1");
  const id = await api.session();
  const paths = ["kv/a?", "kv/b?", "kv/?recurse&", "session/list?", `session/info/${id}?`, "session/node/A?"];
  for (const path of paths) {
    const plain = await api.get(path);
    for (const query of ["index=", "index", "wait=", "index=&wait=", "index=&wait=1m"])
      expect(await api.get(path + query), path + query).toEqual(plain);
  }
});

test("a read with ?index and an empty ?wait blocks until a change", async () => {
  const api = await Caller.open("A");
  await api.put("kv/a", "1");
  const blocked = await api.blocked(`kv/a?raw&index=${(await api.get("kv/a")).index}&wait=`);
  await api.put("kv/a", "2");
  expect((await api.world.answer(blocked)).text).toBe("2");
});

test("a write ignores an empty ?index or ?wait, but gets 400 for ?index=5 with an empty ?wait, or for an empty ?cas", async () => {
  const api = await Caller.open("A");
  for (const query of ["index=", "index=&wait="]) expect((await api.put(`kv/a?${query}`)).text).toBe("true");
  for (const query of ["index=5&wait=", "index=&index=5", "cas="])
    expect((await api.put(`kv/a?${query}`)).status, query).toBe(400);
});
