import { expect, test } from "vitest";
import { compareMembers } from "../../../cli/kv/check.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { byKeyBytes } from "../../../shared/client/calls/key-order.ts";

type Row = { readonly Key: string } & Record<string, unknown>;

interface FakeMember {
  /** The rows in byte order, or a function of the number of earlier list requests to this member. */
  readonly rows?: readonly Row[] | ((reads: number) => readonly Row[]);
  readonly id?: (reads: number) => string;
  readonly clusterId?: string;
  /** Like a node of 0.6, which sends the whole list. */
  readonly lacksPages?: boolean;
}

/** Pages are short, so that the members' pages end at different keys. */
const PAGE_ROWS = 2;

function row(Key: string, CreateIndex = 5, ModifyIndex = CreateIndex): Row {
  return { Key, Value: "dg==", Flags: 0, CreateIndex, ModifyIndex, LockIndex: 0 };
}

/** Compares the members of a cluster of A and B. */
async function differences(members: Readonly<Record<string, FakeMember>>): Promise<readonly string[]> {
  const readCounts = new Map<string, number>();
  const caller = createCaller({
    nodes: Object.keys(members).map((name) => `http://127.0.0.1/${name}`),
    async fetch({ url }) {
      const { pathname, searchParams: query } = new URL(url);
      const [, name = "", route, , path = ""] = pathname.split("/");
      const { rows = [], id = () => name, clusterId = "one", lacksPages } = members[name]!;
      const reads = readCounts.get(name) ?? 0;
      const peers = [{ id: "A" }, { id: "B" }, { id: null }];
      if (route === "status") return Response.json({ node: id(reads), term: 1, raft: { clusterId, peers } });
      const headers = { "x-consul-index": "1" };
      if (!query.has("recurse")) return new Response(null, { status: 404, headers });
      readCounts.set(name, reads + 1);
      const stored = typeof rows === "function" ? rows(reads) : rows;
      const all = stored.filter(({ Key }) => Key.startsWith(decodeURIComponent(path)));
      if (lacksPages) return Response.json(all, { headers });
      const after = query.get("page-after") ?? "";
      const rest = query.has("page-reverse")
        ? all.filter(({ Key }) => byKeyBytes(Key, after) < 0).reverse()
        : all.filter(({ Key }) => byKeyBytes(Key, after) > 0);
      const size = Math.min(PAGE_ROWS, Number(query.get("page-size")));
      const page = JSON.stringify({ Rows: rest.slice(0, size), More: rest.length > size });
      return new Response(page.replace(/"Flags":"(\d+)"/g, '"Flags":$1'), { headers });
    },
  });
  return (await compareMembers(caller, "")).differences;
}

test.each([
  { Value: "dw==" },
  { Flags: "18446744073709551614" },
  { CreateIndex: 4 },
  { LockIndex: 1 },
  { Session: "other" },
  { ExpiresAt: 1_900_000_000_000 },
])("rows with the same ModifyIndex differ in %o", async (change) => {
  const base = { ...row("k"), Flags: "18446744073709551615" };
  expect(await differences({ A: { rows: [base] }, B: { rows: [{ ...base, ...change }] } })).toEqual([
    `k\tA=5 B=5\tdiffers in ${Object.keys(change)}`,
  ]);
});

test.each([false, true])("keys are merged in byte order (a member lacks pages: %s)", async (lacksPages) => {
  const rowsOf = (...keys: string[]) => keys.map((key) => row(key));
  const A = { rows: rowsOf("\n", ".", "a", "ab", "\uffff", "😀") };
  const B = { rows: rowsOf("..", "ab", "😀", "😁"), lacksPages };
  expect(await differences({ A, B })).toEqual([
    expect.stringMatching(/^\S+\tA=5 B=absent$/),
    ".\tA=5 B=absent",
    "..\tA=absent B=5",
    "a\tA=5 B=absent",
    expect.stringMatching(/\tA=5 B=absent$/),
    "😁\tA=absent B=5",
  ]);
});

test("the comparison stops after the 101st difference", { tags: "long" }, async () => {
  const rows = Array.from({ length: 110 }, (_, at) => row(`${1000 + at}`));
  expect(await differences({ A: { rows }, B: {} })).toHaveLength(101);
});

test("a key that is created and deleted between the reads is not a difference", async () => {
  expect(await differences({ A: {}, B: { rows: (reads) => [row("k", 5 + reads)] } })).toEqual([]);
});

test("a key that is written constantly differs only if a member is outside its versions", async () => {
  const A = { rows: (reads: number) => [row("k", 5, 10 + 10 * reads)] };
  expect(await differences({ A, B: { rows: [row("k", 5, 25)] } })).toEqual([]);
  expect(await differences({ A, B: { rows: [row("k", 5, 15)] } })).toEqual(["k\tA=20 B=15"]);
  expect(await differences({ A, B: { rows: [row("k", 6, 25)] } })).toEqual(["k\tA=20 B=25"]);
  expect(await differences({ A, B: {} })).toEqual(["k\tA=20 B=absent"]);
});

test("a key that only one member deletes during the comparison is a difference", async () => {
  const A = { rows: (reads: number) => (reads === 0 ? [row("k", 5, 6)] : []) };
  expect(await differences({ A, B: { rows: [row("k")] } })).toEqual(["k\tA=absent B=5"]);
});

test("the URLs must lead to all members of one cluster, each to its own", async () => {
  let turn = 0;
  const refuses = (members: Record<string, FakeMember>, cause: string) =>
    expect(differences(members)).rejects.toThrow(cause);
  await refuses({ A: {} }, "no URL for B");
  await refuses({ A: {}, B: {}, alias: { id: () => "A" } }, "both point to member A");
  await refuses({ A: {}, B: { clusterId: "two" } }, "belong to different clusters");
  await refuses({ A: {}, balancer: { id: () => "BA"[turn++ % 2]! } }, "responded as B and then as A");
  await refuses(
    { A: {}, moved: { id: (reads) => (reads === 0 ? "B" : "A") } },
    "responded as B and then as A",
  );
});
