import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { BEAT, CANCEL, LAST, MORE } from "../../ec2-node/channel.ts";
import { channelTransport } from "../../ec2-node/client/channel-transport.ts";
import type { ChannelCall } from "../../ec2-node/client/client-end.ts";
import { ClientEnd } from "../../ec2-node/client/client-end.ts";
import { connectionPool } from "../../ec2-node/client/http-transport.ts";
import { NameAddresses } from "../../ec2-node/client/name-addresses.ts";
import { nodeHttpHost } from "../../ec2-node/http/http-host.ts";
import { listen } from "../../ec2-node/http/server.ts";
import { Uploads } from "../../ec2-node/http/uploads.ts";
import { Deadline } from "../../shared/client/deadline.ts";
import type { Exchanged } from "../../shared/client/transport/exchange.ts";
import { randomFrom } from "../support/random.ts";
import { seeds } from "../support/seed.ts";
import { POLLING } from "../support/until.ts";
import { frame, rawChannel } from "./http/raw-channel.ts";
import { serve } from "./http/watch/support.ts";

/** Seeded fuzzing of a channel's frames, at both ends. */

const LENGTHS = [0, 1, 100, 2_047, 2_048, 2_049, 16_384, 61_440, 61_441, 200_000];
const TOKEN = "t".repeat(32);

class Dice {
  readonly #random: () => number;

  constructor(seed: number) {
    this.#random = randomFrom(seed);
  }

  below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!;
  }

  /** Changes a few bytes in one of four cases. */
  damage(bytes: Buffer): Buffer {
    for (let left = this.below(4) === 0 ? 1 + this.below(3) : 0; left > 0; left--)
      bytes[this.below(bytes.length)] = this.below(256);
    return bytes;
  }

  /** Writes `bytes` in chunks of any size, one in each turn. */
  async trickle(socket: Socket, bytes: Buffer): Promise<void> {
    for (let rest = bytes; rest.length > 0 && !socket.destroyed; await turn()) {
      const length = 1 + this.below(this.pick([4, 40, 4_000]));
      socket.write(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
  }
}

async function socketPair(): Promise<[Socket, Socket]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[far]] = await Promise.all([once(server, "connection"), once(near, "connect")]);
  server.close();
  onTestFinished(() => void [near.destroy(), far.destroy()]);
  return [near, far.setNoDelay().on("error", () => undefined)];
}

test.each(seeds(3))(
  "each call gets its own response, whatever the sizes, order and cancellations (seed %i)",
  async (seed) => {
    const dice = new Dice(seed);
    const uploads = new Uploads();
    const server = await listen({
      host: "127.0.0.1",
      port: 0,
      isHealthy: () => true,
      uploads,
      async handler(request) {
        const body = await Promise.try(() => nodeHttpHost.readBody(request, 1 << 20)).catch(() => null);
        for (let turns = dice.below(4); turns > 0; turns--) await turn();
        const parts = body && [body.subarray(0, body.length >> 1), body.subarray(body.length >> 1)];
        const content = parts && dice.below(2) === 0 ? new Blob(parts as BlobPart[]).stream() : body;
        return nodeHttpHost.respond(content, {
          status: 200,
          headers: { target: new URL(request.url).pathname },
        });
      },
    });
    onTestFinished(() => server.close(0));
    const transport = channelTransport(connectionPool(undefined));
    const callers = Array.from({ length: 10 }, async (_, caller) => {
      for (let call = 0; call < 10; call++) {
        const target = `/v1/${caller}/${call}`;
        const text = "".padEnd(dice.pick(LENGTHS), target + dice.pick(["", "ä€\n"]));
        const deadline = new Deadline(20_000);
        const body = dice.below(2) === 0 ? text : Buffer.from(text);
        const sent = transport(server.url, { method: "PUT", target, body }, deadline, () => undefined);
        if (dice.below(4) === 0) {
          for (let turns = dice.below(6); turns > 0; turns--) await turn();
          deadline.abort();
        }
        const exchanged = await sent;
        deadline.dispose();
        if ((exchanged === undefined || exchanged.type === "over") && deadline.reason === "aborted") continue;
        const { reply } = exchanged as Extract<Exchanged, { type: "reply" }>;
        expect([reply.headers.get("target"), Buffer.from(reply.body).toString() === text]).toEqual([
          target,
          true,
        ]);
      }
    });
    await Promise.all(callers);
    await expect.poll(() => uploads.large.bytes + uploads.small.bytes, POLLING).toBe(0);
  },
);

test.each(seeds(2))(
  "no frames without a token crash a node, read or write a key, or leave anything behind (seed %i)",
  { tags: "long" },
  async (seed) => {
    const dice = new Dice(seed);
    const uploads = new Uploads();
    const { server, solo, set } = await serve({
      isHealthy: () => true,
      uploads,
      handlerOptions: { token: TOKEN },
    });
    set("x", "classified");
    const heads = [
      "GET /v1/kv/x?raw",
      "GET /v1/kv/x?stream",
      "GET /v1/kv/?recurse&index=3",
      "PUT /v1/kv/x",
      "DELETE /v1/kv/x",
      "POST /raft",
      "GET /health",
    ];
    const lines = [
      "",
      "\ncontent-length: 5",
      "\ncontent-length: 200000",
      "\ncontent-length: -1",
      "\ncontent-length: x",
      "\nauthorization: Bearer ",
      "\nhost: [",
      "\n\n",
    ];
    for (let round = 0; round < 150; round++) {
      const { socket, responses, closed } = await rawChannel(server.port);
      const frames = [frame(1, LAST, `GET /v1/kv/x?stream\nauthorization: Bearer ${TOKEN}`)];
      let id = 1;
      const hostile = Array.from({ length: 1 + dice.below(8) }, () =>
        dice.below(3) > 0
          ? frame(
              ++id,
              dice.pick([LAST, LAST, MORE]),
              dice.pick(heads) + dice.pick(lines),
              dice.pick(["", "", "abc"]),
            )
          : frame(
              dice.pick([id, id, 0, 2 ** 32 - 1]),
              dice.pick([LAST, MORE, CANCEL, BEAT, 5, 0x80, 0x81, 0x85]),
              "",
              dice.pick(["", "ab", "abcde"]),
            ),
      );
      await dice.trickle(socket, Buffer.concat([...frames, dice.damage(Buffer.concat(hostile))]));
      await turn();
      socket.end();
      await closed();
      responses.delete(1);
      expect(JSON.stringify([...responses.values()])).not.toMatch(/classified|Y2xhc3NpZmllZA/);
    }
    await expect
      .poll(() => [solo.waits.count, uploads.large.bytes, uploads.small.bytes], POLLING)
      .toEqual([0, 0, 0]);
    const { channel, response } = await rawChannel(server.port);
    channel.send(1, LAST, `GET /v1/kv/x?raw\nauthorization: Bearer ${TOKEN}`);
    expect((await response(1)).body).toBe("classified");
  },
);

test.each(seeds(2))(
  "no frames crash a client, leave a call open, or make it unsent once it has left (seed %i)",
  { tags: "long" },
  async (seed) => {
    const dice = new Dice(seed);
    for (let round = 0; round < 150; round++) {
      const [near, far] = await socketPair();
      const end = new ClientEnd(near, Buffer.alloc(0), new NameAddresses(""));
      let received = "";
      far.on("data", (bytes: Buffer) => (received += bytes.toString("latin1")));
      const timeout = new Deadline(20_000);
      const sent: ChannelCall[] = [];
      const calls = [1, 2, 3, 4].map(
        (call) =>
          new Promise<Exchanged | undefined>((resolve) => {
            const request = { method: "PUT", target: "/", body: "v".repeat(dice.pick(LENGTHS)) } as const;
            sent.push({
              request,
              text: `PUT /${call}`,
              timeout,
              onProgress: () => undefined,
              resolve,
              id: 0,
              head: null,
              parts: [],
            });
            end.add(sent.at(-1)!);
          }),
      );
      const frames = Array.from({ length: 1 + dice.below(12) }, () => {
        const id = dice.pick([1, 2, 3, 4, 1, 2, 3, 4, 0, 5, 20_000]);
        const kind = dice.pick([LAST, LAST, LAST, MORE, MORE, CANCEL, BEAT, 4, 5, 0x80, 0x81, 9]);
        return frame(
          id,
          kind,
          dice.pick(["200", "200\nraft-time: 1", "503", "", "", "101", "x"]),
          dice.pick(["", `${id}`]),
        );
      });
      const isDamaged = dice.below(2) === 0;
      await dice.trickle(far, isDamaged ? dice.damage(Buffer.concat(frames)) : Buffer.concat(frames));
      far.end();
      for (const [at, exchanged] of (await Promise.all(calls)).entries()) {
        const hasLeft = received.includes(`PUT /${at + 1}`);
        expect(["reply", "lost", ...(hasLeft ? [] : ["unsent"])]).toContain(exchanged?.type);
        if (exchanged?.type !== "reply") continue;
        expect(String(exchanged.reply.status)).toMatch(/^[2-5]\d\d$/);
        if (!isDamaged)
          expect(Buffer.from(exchanged.reply.body).toString()).toMatch(new RegExp(`^${sent[at]!.id}*$`));
      }
      timeout.dispose();
    }
  },
);
