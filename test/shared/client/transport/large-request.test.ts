import { expect, test } from "vitest";
import type { Script } from "../support.ts";
import { A, B, json, scripted, silent, success, useVirtualTimeInEachTest, written } from "../support.ts";

useVirtualTimeInEachTest();

const LARGE = "x".repeat(100_000);
const isWrite = ({ method }: { readonly method: string }) => method === "POST";

test("a large value is sent only once, even if its upload takes most of the client's timeout", async () => {
  const slowly: Script = async (request) => {
    if (!isWrite(request)) return json("a.test");
    await new Promise((resolve) => setTimeout(resolve, 8000));
    return written(7);
  };
  const { client, network } = scripted(slowly, { timeoutMs: 10_000 });
  network.earlier = [];
  await success(client.put("x", LARGE));
  expect(network.seen.filter(isWrite)).toHaveLength(1);
});

test("a write of a large value fails over from a frozen node as quickly as a small write", async () => {
  const took = async (value: string) => {
    let frozen: string | undefined;
    const script: Script = (request) => {
      if (isWrite(request)) frozen ??= request.node;
      if (request.node === frozen) return silent(request);
      return isWrite(request) ? written(7) : json({}, 404);
    };
    const { client, network } = scripted(script, { nodes: [A, B], timeoutMs: 10_000 });
    network.earlier = [];
    const startedAt = performance.now();
    await success(client.put("x", value));
    return performance.now() - startedAt;
  };
  expect(await took(LARGE)).toBe(await took("x"));
});
