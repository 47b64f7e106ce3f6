import { expect, onTestFinished, test, vi } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import {
  A,
  absent,
  broken,
  failure,
  found,
  row,
  scripted,
  success,
  useVirtualTimeInEachTest,
} from "./support.ts";

useVirtualTimeInEachTest();

test("a fetch that memoizes equal requests answers no read, even across clients", async () => {
  let version = 0;
  const memoized = new Map<string, Response>();
  const fetch = async ({ url, headers }: Request) => {
    const key = JSON.stringify([url, [...headers]]);
    if (!memoized.has(key)) memoized.set(key, found(++version, row("x", String(version), version)));
    return memoized.get(key)!.clone();
  };
  const [one, other] = [new Client({ nodes: [A], fetch }), new Client({ nodes: [A], fetch })];
  const values = [];
  for (const client of [one, one, other]) values.push((await success(client.get("x")))?.text());
  expect(values).toEqual(["1", "2", "3"]);
});

test("a read needs no CORS preflight, and repeats its URL", async () => {
  const { client, network } = scripted(() => absent(1));
  await success(Promise.all([client.get("x"), client.get("x")]));
  const [first, second] = network.seen;
  expect([...first!.headers]).toEqual([["accept", expect.stringMatching(/^\*\/\*,[\w ./;=]{1,120}$/)]]);
  expect(String(first!.query)).toBe(String(second!.query));
});

test("the error names --allow-origin only in a browser, and only until the first response", async () => {
  const { client, network } = scripted(broken, { timeoutMs: 100 });
  const message = async () => String(await failure(client.get("x")));
  expect(await message()).not.toContain("--allow-origin");
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal("origin", "https://shop.test").stubGlobal("location", new URL("https://shop.test"));
  expect(await message()).toContain("--allow-origin https://shop.test");
  network.script = () => absent(1);
  await success(client.get("x"));
  network.script = broken;
  expect(await message()).not.toContain("--allow-origin");
});
