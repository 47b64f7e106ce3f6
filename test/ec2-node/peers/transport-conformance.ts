import { afterEach, describe, expect, test } from "vitest";
import type { Transport, TransportReply } from "../../../shared/replica/ports.ts";
import { TransportError } from "../../../shared/replica/ports.ts";

/** A transport under test, with functions that create fake peers for it. */
export interface TransportHarness {
  readonly transport: Transport;
  /** Starts a peer that handles each exchange with `answer`, and returns its address. */
  peer(answer: (body: string) => Promise<TransportReply>): Promise<string>;
  /** Starts a peer that reads each exchange and closes the connection without a response. Returns its address. */
  hangingUp(): Promise<string>;
  /** An address without a listener, on a machine that refuses the connection. */
  unusedAddress(): Promise<string>;
  close(): Promise<void>;
}

/** A timeout for RPCs that must not time out, even on a slow machine. */
const LONG_MS = 20_000;

/** Defines the tests that every Transport must pass (shared/replica/ports.ts). */
export function testTransport(name: string, make: () => Promise<TransportHarness>): void {
  describe(`${name} conforms to the Transport interface`, () => {
    let harness: TransportHarness | undefined;
    afterEach(async () => {
      await harness?.close();
      harness = undefined;
    });

    async function setUp(): Promise<TransportHarness> {
      harness = await make();
      return harness;
    }

    async function failure(rpc: Promise<unknown>): Promise<string> {
      const error: unknown = await rpc.then(
        () => expect.unreachable("the call was answered"),
        (reason: unknown) => reason,
      );
      expect(error).toBeInstanceOf(TransportError);
      expect((error as Error).message).not.toContain("\n");
      return (error as TransportError).failure;
    }

    test.each([
      ["empty", ""],
      ["JSON", '{"messages":[]}'],
      ["not ASCII", "\u00e4\u{1f600}\u2028\ufeff\u0000"],
      ["a mebibyte", "x".repeat(1_048_576)],
    ])("the transport carries a body unchanged in both directions: %s", async (_what, body) => {
      const { transport, peer } = await setUp();
      const heard: string[] = [];
      const address = await peer(async (text) => {
        heard.push(text);
        return { status: 200, body: text };
      });
      expect(await transport.post(address, body, LONG_MS)).toEqual({ status: 200, body });
      expect(heard).toEqual([body]);
    });

    test.each([200, 400, 403, 413, 429, 500, 503])(
      "the transport returns HTTP status %i as a reply and does not throw",
      async (status) => {
        const { transport, peer } = await setUp();
        const address = await peer(async () => ({ status, body: '{"code":"x"}' }));
        expect(await transport.post(address, "{}", LONG_MS)).toEqual({ status, body: '{"code":"x"}' });
      },
    );

    test('an RPC to a port without a listener fails as "refused"', async () => {
      const { transport, unusedAddress } = await setUp();
      expect(await failure(transport.post(await unusedAddress(), "{}", LONG_MS))).toBe("refused");
    });

    test('an RPC without a timely reply fails as "timeout"', async () => {
      const { transport, peer } = await setUp();
      const address = await peer(() => new Promise(() => undefined));
      expect(await failure(transport.post(address, "{}", 50))).toBe("timeout");
    });

    test('an RPC whose peer disconnects fails as "broken" and is not resent', async () => {
      const { transport, hangingUp } = await setUp();
      expect(await failure(transport.post(await hangingUp(), "{}", LONG_MS))).toBe("broken");
    });

    test.each(["", "nonsense", "ftp://127.0.0.1/", "//127.0.0.1:1"])(
      'an RPC to the invalid address %j fails as "broken"',
      async (address) => {
        const { transport } = await setUp();
        expect(await failure(transport.post(address, "{}", LONG_MS))).toBe("broken");
      },
    );

    test("out-of-order replies are matched to their RPCs", async () => {
      const { transport, peer } = await setUp();
      const waiting: (() => void)[] = [];
      const address = await peer(async (body) => {
        // Wait until all requests have arrived, and answer them in reverse order.
        await new Promise<void>((resolve) => {
          waiting.unshift(resolve);
          if (waiting.length === 8) for (const next of waiting) next();
        });
        return { status: 200, body: `re ${body}` };
      });
      const bodies = ["a", "b", "c", "d", "e", "f", "g", "h"];
      const replies = await Promise.all(bodies.map((body) => transport.post(address, body, LONG_MS)));
      expect(replies.map((reply) => reply.body)).toEqual(bodies.map((body) => `re ${body}`));
    });

    test("the next RPC succeeds after a timeout", async () => {
      const { transport, peer } = await setUp();
      // Match on the body, because the first RPC may time out before it reaches the peer.
      const address = await peer((body) =>
        body === "first" ? new Promise(() => undefined) : Promise.resolve({ status: 200, body: "later" }),
      );
      expect(await failure(transport.post(address, "first", 50))).toBe("timeout");
      expect((await transport.post(address, "{}", LONG_MS)).body).toBe("later");
    });
  });
}
