import { expect, it } from "vitest";
import { hedgeOf, repeatable } from "../../../worker/front/resending.ts";
import { ask, leaderOf, ORIGIN } from "../support/cluster.ts";
import { problemOf, Stage } from "../support/stage.ts";

const newKey = () => ({
  "idempotency-key": `${crypto.randomUUID().replaceAll("-", "")}-${Date.now() + 60_000}`,
});

async function expectKeyed(send: typeof ask, bases: readonly string[]): Promise<void> {
  const [ofPut, ofSession] = [newKey(), newKey()];
  const sessions = new Set<string>();
  for (const base of bases) {
    const put = (body: string, headers: Record<string, string>) =>
      send(`${base}/v1/kv/keyed?cas=0`, { method: "PUT", body, headers });
    expect((await put("1", ofPut)).text).toBe("true");
    expect(problemOf(await put("2", ofPut))).toBe("409 call-id-reused");
    for (const headers of [{ "idempotency-key": crypto.randomUUID() }, { "if-match": "1" }])
      expect(problemOf(await put("2", headers))).toBe("400 bad-header");
    const ofBrowser = { method: "PUT", body: "1", headers: { "idempotency-key": '"8714523"' } };
    const timeout = `5000-call-${ofPut["idempotency-key"]}`;
    expect((await send(`${base}/v1/kv/keyed?cas=0&timeout=${timeout}`, ofBrowser)).text).toBe("true");
    expect(problemOf(await send(`${base}/v1/kv/keyed?dc=staging`))).toBe("500 unknown-datacenter");
    expect(await send(`${base}/v1/kv/missing?raw`)).toMatchObject({ status: 404, text: "" });
    sessions.add((await send(`${base}/v1/session/create`, { method: "PUT", headers: ofSession })).text);
  }
  expect([...sessions]).toEqual([expect.stringContaining('{"ID":')]);
}

it("the front and each node take a key in the Idempotency-Key header", async () => {
  await leaderOf();
  await expectKeyed(ask, ["", "/A", "/B", ""]);
});

it("a group and its members take a key in the Idempotency-Key header", async () => {
  const stage = new Stage();
  await expectKeyed((path, init) => stage.ask(path, init), ["/g/room", "/g/room/B", "/g/room"]);
});

it("a group's deletion takes a key in the Idempotency-Key header", async () => {
  const stage = new Stage();
  const remove = (headers: Record<string, string>) => stage.ask("/g/room", { method: "DELETE", headers });
  const key = newKey();
  await remove(key);
  await stage.put("key", "1");
  expect((await remove(key)).status).toBe(200);
  expect(problemOf(await remove({ "idempotency-key": "1" }))).toBe("400 bad-header");
  expect(await stage.get("key")).toBe("1");
});

it("a group's deletion refuses an unknown parameter or field", async () => {
  const stage = new Stage();
  await stage.put("key", "1");
  expect(problemOf(await stage.ask("/g/room?dry-run", { method: "DELETE" }))).toBe("400 bad-parameter");
  const withField = { method: "DELETE", body: "dry-run=1" };
  expect(problemOf(await stage.ask("/g/room", withField))).toBe("400 bad-field");
  expect(await stage.get("key")).toBe("1");
});

it("the front hedges a write with a key in the header, but not at a program's own route", async () => {
  const hedged = async (path: string, key: Record<string, string>) => {
    const headers = { ...key, "content-length": "1" };
    const copy = await repeatable(new Request(ORIGIN + path, { method: "PUT", body: "1", headers }));
    return (await hedgeOf(copy!))?.();
  };
  const key = newKey();
  expect((await hedged("/v1/kv/a", key))?.headers.get("idempotency-key")).toBe(key["idempotency-key"]);
  expect([await hedged("/v1/kv/a", {}), await hedged("/own", key)]).toEqual([undefined, undefined]);
});
