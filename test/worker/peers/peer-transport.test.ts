import { runInDurableObject } from "cloudflare:test";
import { describe, expect, it, vi } from "vitest";
import { packExchange } from "../../../shared/peers/wire/wire-packed.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import { RELEASE } from "../../../shared/release.ts";
import type { ExchangeBody } from "../../../shared/replica/ports.ts";
import { readConfig } from "../../../worker/config/config.ts";
import { DepthTracker } from "../../../worker/durable-object/request-depth.ts";
import { Addresses } from "../../../worker/peers/addresses.ts";
import { DurableObjectTransport } from "../../../worker/peers/peer-transport.ts";
import type { PeerStub } from "../../../worker/platform/platform-types.ts";
import { leaderOf, statusOf, stubOf } from "../support/cluster.ts";

const config = readConfig({});
const addresses = new Addresses(config);
const B = addresses.of("B");
const LONG_MS = 10_000;

/** Creates a transport to fake Durable Objects that respond with `exchange`, and records the stubs that it creates. */
function transportTo(exchange: PeerStub["exchange"]) {
  const made: string[] = [];
  const stubOf = (id: string) => {
    made.push(id);
    return { exchange };
  };
  return { made, transport: new DurableObjectTransport({ addresses, stubOf, secret: undefined }) };
}

describe("RPCs between Durable Objects", () => {
  it("an RPC between Durable Objects returns status and body, and reuses its stub", async () => {
    const { transport, made } = transportTo(async (body) => ({ status: 200, body }));
    expect(transport.carriesBytes(B)).toBe(true);
    expect(await transport.post(B, "text", LONG_MS)).toEqual({ status: 200, body: "text" });
    await transport.post(B, "again", LONG_MS);
    expect(made).toEqual(["B"]);
  });

  it("an RPC sends only a typed array's bytes, not its whole buffer", async () => {
    let seen: ExchangeBody | undefined;
    const { transport } = transportTo(async (body) => {
      seen = body;
      return { status: 200, body: "" };
    });
    await transport.post(B, new Uint8Array(1000).fill(7).subarray(10, 13), LONG_MS);
    expect(seen).toEqual(new Uint8Array([7, 7, 7]));
    expect((seen as Uint8Array).buffer.byteLength).toBe(3);
  });

  it("an RPC's reply carries only its own bytes, not a larger buffer", async () => {
    await leaderOf();
    const { clusterId, storeId } = (await statusOf("B")).raft;
    const introduction = {
      version: AUTOMATIC_CLUSTER_VERSION,
      level: AUTOMATIC_CLUSTER_VERSION,
      release: RELEASE,
      clusterId,
      id: "B",
      storeId,
      to: addresses.of("A"),
    };
    const { body } = await runInDurableObject(
      stubOf("A"),
      async (object) => (await object.exchange(packExchange(introduction, [])))!,
    );
    expect((body as Uint8Array).length).toBeGreaterThan(0);
    expect((body as Uint8Array).buffer.byteLength).toBe((body as Uint8Array).length);
  });

  it("an RPC waits while Cloudflare's limit on nested requests is reached, and is never sent if it times out meanwhile", async () => {
    const requestDepth = new DepthTracker(() => {});
    const exchange = vi.fn(async (body: ExchangeBody) => ({ status: 200, body }));
    const transport = new DurableObjectTransport({
      addresses,
      stubOf: () => ({ exchange }),
      secret: undefined,
      requestDepth,
    });
    requestDepth.record(16);
    await expect(transport.post(B, "expired", 1)).rejects.toMatchObject({ failure: "timeout" });
    const held = transport.post(B, "held", LONG_MS);
    requestDepth.recordAlarm();
    expect(await held).toEqual({ status: 200, body: "held" });
    expect(exchange).toHaveBeenCalledOnce();
  });

  it('an RPC to a node that is not running fails as "refused"', async () => {
    const { transport } = transportTo(async () => null);
    await expect(transport.post(B, "", LONG_MS)).rejects.toMatchObject({ failure: "refused" });
  });

  it('an RPC fails as "broken" if the Durable Object throws, and the next RPC uses a new stub', async () => {
    const { transport, made } = transportTo(async () => {
      throw new Error("internal error");
    });
    await expect(transport.post(B, "", LONG_MS)).rejects.toMatchObject({ failure: "broken" });
    await expect(transport.post(B, "", LONG_MS)).rejects.toMatchObject({ failure: "broken" });
    expect(made).toEqual(["B", "B"]);
  });

  it("an RPC to a Durable Object times out at its deadline", async () => {
    const { transport, made } = transportTo(() => new Promise(() => undefined));
    await expect(transport.post(B, "", 5)).rejects.toMatchObject({ failure: "timeout" });
    await expect(transport.post(B, "", 5)).rejects.toMatchObject({ failure: "timeout" });
    expect(made).toEqual(["B", "B"]);
  });
});

describe("RPCs to external nodes", () => {
  const C = "http://c.example:8002";
  const mixed = new Addresses(readConfig({ RAFT_NODES: `A=do,C=${C}`, RAFT_SECRET: "s" }));
  const stubOf = () => {
    throw new Error("no object is called");
  };

  it("at most six RPCs to external nodes run at once, and an RPC that times out in the queue is never sent", async () => {
    const calls: { readonly body: string; readonly reply: () => void }[] = [];
    const fetching = vi.spyOn(globalThis, "fetch").mockImplementation((_url, init) => {
      const { promise, resolve } = Promise.withResolvers<Response>();
      calls.push({ body: String(init?.body), reply: () => resolve(new Response(`to ${init?.body}`)) });
      return promise;
    });
    try {
      const transport = new DurableObjectTransport({ addresses: mixed, stubOf, secret: "s" });
      const first = Array.from({ length: 6 }, (_, at) => transport.post(C, String(at), LONG_MS));
      const givenUp = transport.post(C, "given up", 5);
      const last = transport.post(C, "last", LONG_MS);
      await expect(givenUp).rejects.toMatchObject({ failure: "timeout" });
      expect(calls.map(({ body }) => body)).toEqual(["0", "1", "2", "3", "4", "5"]);
      calls[3]!.reply();
      expect((await first[3]!).body).toBe("to 3");
      await vi.waitFor(() => expect(calls.at(-1)!.body).toBe("last"), 20_000);
      for (const { reply } of calls) reply();
      expect((await last).body).toBe("to last");
      await Promise.all(first);
      expect(calls).toHaveLength(7);
      expect(fetching.mock.calls[0]![1]!.headers).toMatchObject({ "user-agent": "raft-lite" });
    } finally {
      fetching.mockRestore();
    }
  });
});

describe("addresses", () => {
  const shownAt = (settings: object) => new Addresses(readConfig(settings)).shown(B, "http://h:1");

  it("a Durable Object's address is shown under the URL that the client used", () => {
    expect(shownAt({})).toBe("http://h:1/B");
    expect(addresses.shown("https://else.example/x", "http://h:1")).toBe("https://else.example/x");
  });

  it("with RAFT_URL, Durable Objects get public addresses but are still called through their stubs", () => {
    const own = new Addresses(readConfig({ RAFT_URL: "https://edge.example" }));
    expect(own.of("B")).toBe("https://edge.example/B");
    expect(own.nodeIdAt("https://edge.example/B")).toBe("B");
    expect(own.nodeIdAt(B)).toBe("B");
    expect(own.shown(own.of("B"), "http://h:1")).toBe("https://edge.example/B");
  });

  it("an external node's address is its URL", () => {
    const mixed = new Addresses(readConfig({ RAFT_NODES: "A=do,C=http://c.example:8002", RAFT_SECRET: "s" }));
    expect(mixed.of("C")).toBe("http://c.example:8002");
    expect(mixed.nodeIdAt(mixed.of("C"))).toBeNull();
    expect(mixed.peersOf("A")).toEqual([{ id: "C", address: "http://c.example:8002" }]);
  });

  it("a Durable Object's address resolves even if RAFT_NODES omits it, because it may still be a member", () => {
    const settings = { RAFT_NODES: "A=do,C=https://edge.example/C", RAFT_SECRET: "s" };
    const own = new Addresses(readConfig({ ...settings, RAFT_URL: "https://edge.example" }));
    expect(own.nodeIdAt("http://object/D")).toBe("D");
    expect(own.nodeIdAt("https://edge.example/D")).toBe("D");
    expect(own.nodeIdAt("https://edge.example/C")).toBeNull();
    for (const path of ["", "/", "/other/D", "/status"]) {
      expect(own.nodeIdAt(`https://edge.example${path}`)).toBeNull();
    }
  });
});
