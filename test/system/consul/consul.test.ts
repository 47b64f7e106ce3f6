import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { HOSTS } from "../../support/process/hosts.ts";
import { call } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";
import { holdUntil, isMissing, linesOfDocs, openStore, Program } from "./support/programs.ts";

/** Returns how many requests a node has rejected because there was no leader. */
async function refusals({ url }: TestNode): Promise<number> {
  const { text } = await call(`${url}/metrics`);
  const counts = [...text.matchAll(/^\w+\{.*code="(?:no-leader|timeout)".*\} (\d+)$/gm)];
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

describe.skipIf(isMissing("consul")).concurrent.for(HOSTS)("the consul command on %s", ([, start]) => {
  test("`consul lock` keeps its lock while there is no leader", async ({ sandbox }) => {
    const store = await openStore(sandbox, start, "ABC");
    const consul = new Program(sandbox, "consul", store);
    // By default, it gives up after three retries, or 20 s. On a busy machine, the outage below can last longer.
    const holder = consul.start("lock", "-monitor-retry=20", "job", `${holdUntil("end")}; echo done`);
    await holder.line("held");
    const others = store.cluster.others(store.node);
    await Promise.all(others.map((node) => node.kill()));
    // Wait for two rejected requests, because one may be a session renewal, which `consul lock` retries after any error.
    await until(
      "its watch of the lock is refused",
      async () => (await refusals(store.node)) >= 2 || holder.ending,
    );
    for (const node of others) await node.start();
    await store.cluster.leader();
    expect(holder.ending, holder.transcript()).toBeNull();
    await expect(consul.run("lock", "-timeout=1s", "job", "true"), holder.transcript()).rejects.toThrow(
      /timeout/,
    );
    writeFileSync(join(consul.folder, "end"), "");
    expect((await holder.ended()).code).toBe(0);
    expect(holder.lines).toEqual(["held", "done"]);
  });

  test("`consul kv` reads, writes, compares, exports, imports and deletes", async ({ sandbox }) => {
    const store = await openStore(sandbox, start, "A");
    const shown = await new Program(sandbox, "sh", store).run(
      "-ec",
      linesOfDocs("The consul command", store),
    );
    expect(shown).toMatch(/^green\none at a time$/m);

    const consul = new Program(sandbox, "consul", store);
    const kv = (...words: string[]) => consul.run("kv", ...words);
    const [, index] = /^ModifyIndex +(\d+)$/m.exec(await kv("get", "-detailed", "app/color"))!;
    const cas = ["-cas", `-modify-index=${index}`, "app/color"];
    await kv("put", ...cas, "blue");
    await expect(kv("put", ...cas, "red")).rejects.toThrow(/CAS failed/);
    await expect(kv("delete", ...cas)).rejects.toThrow(/CAS failed/);
    await kv("put", "-flags=42", "app/size/max", "10");
    expect(await kv("get", "-keys", "app/")).toBe("app/color\napp/size/");

    const exported = await kv("export", "app/");
    await kv("delete", "-recurse", "app/");
    await expect(kv("get", "app/color")).rejects.toThrow(/No key exists/);
    await kv("import", exported);
    expect(await kv("export", "app/")).toBe(exported);
    await kv("delete", "app/color");
    expect(await kv("get", "-recurse", "app/")).toBe("app/size/max:10");

    writeFileSync(join(consul.folder, "large"), "x".repeat(2 << 20));
    await expect(kv("put", "large", "@large")).rejects.toThrow(/413.*too large/);
  });

  test.for([1, 2])(
    "`consul lock -n=%i` gives the lock to the next waiting client when a holder exits",
    async (limit, { sandbox }) => {
      const consul = new Program(sandbox, "consul", await openStore(sandbox, start, "A"));
      const lock = ["lock", `-n=${limit}`];
      for (let n = 0; n < limit; n++) await consul.start(...lock, "job", holdUntil(`end-${n}`)).line("held");
      const next = consul.start(...lock, "job", "echo next");
      await expect(consul.run(...lock, "-timeout=1s", "job", "true")).rejects.toThrow(/timeout/);
      expect(next.lines).toEqual([]);
      writeFileSync(join(consul.folder, "end-0"), "");
      await next.line("next");
      expect((await next.ended()).code).toBe(0);
    },
  );

  test("`consul watch` sees changes to a key and to a prefix", async ({ sandbox }) => {
    const consul = new Program(sandbox, "consul", await openStore(sandbox, start, "A"));
    const key = consul.start("watch", "-type=key", "-key=app/a", "cat");
    const prefix = consul.start("watch", "-type=keyprefix", "-prefix=app/", "cat");
    await key.line("null");
    await prefix.line(/^(null|\[\])$/);
    await consul.run("kv", "put", "app/a", "one");
    for (const watch of [key, prefix]) await watch.line(new RegExp(btoa("one")));
    await consul.run("kv", "put", "app/b", "two");
    await prefix.line(new RegExp(`${btoa("one")}.*${btoa("two")}`));
    await consul.run("kv", "delete", "app/a");
    await prefix.line(/^\[\{"Key":"app\/b"/);
    await until("the key is seen to be gone", () => key.count(/^null$/) === 2);
    expect(key.lines).toHaveLength(3);
  });
});
