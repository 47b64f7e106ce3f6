import { crc32 as zlibCrc32 } from "node:zlib";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { ExchangeRequest } from "../../../../shared/peers/wire/exchange.ts";
import { decodeRequest, encodeExchange } from "../../../../shared/peers/wire/wire.ts";
import { packExchange, unpackRequest } from "../../../../shared/peers/wire/wire-packed.ts";
import { portableCrc32 } from "../../../../shared/util/crc32.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

const utf8 = new TextEncoder();
const head = { version: 1, clusterId: "c", id: "A", storeId: "s", to: "http://n" };

const forward = (value: string): ExchangeRequest => ({
  ...head,
  messages: [
    {
      type: "Forward",
      from: "A",
      to: "N",
      boot: 1,
      call: 1,
      commands: [{ sequence: 1, floor: 1, schema: 1, bytes: utf8.encode(`SET x=${value}`) }],
    },
  ],
});

const ENCODINGS = [
  {
    name: "JSON",
    encode: (exchange: ExchangeRequest) => utf8.encode(encodeExchange(exchange)),
    decode: (bytes: Uint8Array) => decodeRequest(new TextDecoder().decode(bytes), "N"),
  },
  {
    name: "packed",
    encode: ({ messages }: ExchangeRequest) => packExchange(head, messages),
    decode: (bytes: Uint8Array) => unpackRequest(bytes, "N"),
  },
];

test("the portable CRC-32 is that of zlib", async () => {
  const property = fc.property(fc.uint8Array({ minLength: 1 }), fc.nat(), (bytes, before) => {
    expect(portableCrc32(bytes, before)).toBe(zlibCrc32(bytes, before));
  });
  await fc.assert(property);
});

test.each(ENCODINGS)("$name: a flipped bit in any byte is rejected, also beside one in a value", (form) => {
  const exchange = forward("größe 1000");
  const intact = form.encode(exchange);
  expect(form.decode(intact)).toEqual(exchange);
  const valueAt = Buffer.from(intact).indexOf("1000");
  const accepted: number[] = [];
  for (const alsoInValue of [0, 8])
    for (let at = 0; at < intact.length; at++) {
      const bytes = intact.slice();
      bytes[valueAt]! ^= alsoInValue;
      bytes[at]! ^= at === valueAt ? 1 : 1 << (at % 8);
      try {
        form.decode(bytes);
        accepted.push(at);
      } catch (error) {
        expect(error).toMatchObject({ code: "bad-message" });
      }
    }
  expect(accepted).toEqual([]);
});

test.each(ENCODINGS)("$name: the checksum covers the end of a large exchange", ({ encode, decode }) => {
  const bytes = encode(forward(`${"ü".repeat(20_000)}1000`));
  decode(bytes);
  bytes[Buffer.from(bytes).indexOf("1000")]! ^= 8;
  expect(() => decode(bytes)).toThrow("checksum");
});

/** Changes the next three requests or replies that contain `type` and that `alter` changes. */
function alterNext(world: World, type: string, alter: (body: string) => string): { left: number } {
  const count = { left: 3 };
  const change = (body: string) => {
    if (count.left === 0 || !body.includes(`"${type}"`) || alter(body) === body) return body;
    count.left--;
    return alter(body);
  };
  for (const machine of world.machines) {
    const receive = machine.receive.bind(machine);
    machine.receive = async (body) => {
      const reply = await receive(change(body));
      return reply && { ...reply, body: change(String(reply.body)) };
    };
  }
  return count;
}

async function expectRepaired(world: World, count: { left: number }): Promise<void> {
  await world.until(() => world.machines.every((machine) => isCaughtUp(world, machine)));
  expect(count.left).toBe(0);
  for (const { store, fatal } of world.machines)
    expect([new TextDecoder().decode(store.get("x")!.value!), fatal]).toEqual(["balance1000", null]);
  const warnings = world.machines.flatMap((machine) => machine.eventsOf("refused"));
  expect(warnings.map(({ message }) => message)).toEqual(Array(3).fill(expect.stringContaining("checksum")));
}

test.each(["AppendEntries", "Forward"])("an altered %s is dropped, logged and sent again", async (type) => {
  const world = await cluster();
  const count = alterNext(world, type, (body) => body.replace("balance1000", "balance9000"));
  await world.answer(world.followers[0]!.execute("SET x=balance1000"));
  await expectRepaired(world, count);
});

test("an altered part of a snapshot is dropped, logged and requested again", async () => {
  const world = await cluster(undefined, { compaction });
  const [behind] = world.followers as [Machine];
  behind.crash();
  await world.answer(world.leader.execute("SET x=balance1000"));
  await world.run(3000);
  await write(world, 60);
  const count = alterNext(world, "SnapshotPart", (body) =>
    body.replace(/(?<="bytes":"[^"]{40})[^"]/, (letter) => (letter === "A" ? "B" : "A")),
  );
  await behind.start();
  await expectRepaired(world, count);
  expect(behind.eventsOf("snapshot-taken")).toHaveLength(1);
});
