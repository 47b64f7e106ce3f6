import { expect, test } from "vitest";
import type { StoreReader } from "../../shared/http/context.ts";
import { createHandler } from "../../shared/http/handler.ts";
import type { HandlerOptions } from "../../shared/http/handler-options.ts";
import { webHost } from "../../shared/http/host.ts";
import { lockNameOf } from "../../shared/protocol/own-keys.ts";
import { CLUSTER_VERSION_WITH_LOCKS } from "../../shared/raft/cluster-version.ts";
import { fakeNode, STATUS } from "../shared/http/support.ts";
import { Bench, put } from "../shared/store/support.ts";
import { lockKeys } from "./support.ts";

const SECRET = "s".repeat(32);

type Item = Record<string, string | undefined>;

function asker(store: StoreReader, options: HandlerOptions = {}, node = fakeNode()) {
  const handler = createHandler(node, store, options);
  const ask = async (path: string, query: Record<string, string> = {}): Promise<Item[]> => {
    const url = `http://node/v1/observe/${path}?${new URLSearchParams({ ...query, token: SECRET })}`;
    return await (await handler(new Request(url))).json();
  };
  /** Fetches all pages of a list, and returns the names on each page. */
  const pages = async (path: string, query: Record<string, string> = {}) => {
    const all: string[][] = [];
    for (let after: string | undefined = ""; after !== undefined;) {
      const items = await ask(path, { ...query, after });
      all.push(items.flatMap(({ key, folder, id }) => key ?? folder ?? id ?? []));
      after = items.at(-1)?.next;
    }
    return all;
  };
  return { ask, pages };
}

function benchWith(keys: readonly string[]): Bench {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_LOCKS);
  for (let at = 0; at < keys.length; at += 4000)
    bench.operations(keys.slice(at, at + 4000).map((key) => put(key, "v")));
  return bench;
}

const numbered = (count: number, name: (number: string) => string) =>
  Array.from({ length: count }, (_, at) => name(String(at).padStart(5, "0")));

test("a paginated list returns each key and folder once", async () => {
  const names = numbered(120, (number) => (Number(number) % 7 === 0 ? `a/${number}/` : `a/${number}`));
  const inner = names.flatMap((name) => (name.endsWith("/") ? [`${name}x`, `${name}y/z`] : name));
  const { store } = benchWith(["/", "a", "a/", "a//b", ...inner, "\uffff", "😀"]);
  const { ask, pages } = asker(store);
  expect(await pages("list")).toEqual([["/", "a", "a/", "\uffff", "😀"]]);
  expect(await pages("list", { folder: "a/" })).toEqual([
    ["a/", "a//", ...names.slice(0, 48)],
    names.slice(48, 98),
    names.slice(98),
  ]);
  expect((await ask("list", { folder: "a/" })).slice(0, 2)).toMatchObject([{ key: "a/" }, { folder: "a//" }]);
  expect(await ask("list", { after: "\uffff" })).toMatchObject([{ key: "😀" }]);
  expect(await ask("list", { folder: "a/", after: "b" })).toEqual([]);
});

test("a paginated search resumes where the last request stopped, and finds every match once", {
  tags: "long",
}, async () => {
  const beginning = numbered(60, (number) => `needle${number}`);
  const { store } = benchWith([
    ...numbered(12_000, (number) => `b/${number}`),
    ...beginning,
    "a/Needle",
    "z/needle",
  ]);
  expect(await asker(store).pages("list", { search: "needle" })).toEqual([
    beginning.slice(0, 50),
    [...beginning.slice(50), "a/Needle"],
    ["z/needle"],
  ]);
});

test("a token restricted to a key prefix can list only its permitted keys and their parent folders", async () => {
  const own = numbered(60, (number) => `shop${number}`);
  const { store } = benchWith(["app/a/1", "app/b/1", "app/c/1", "other/1", ...own]);
  const { ask, pages } = asker(store, { token: `t ${SECRET} read:app/a/ read:app/c/ read:none/ read:shop` });
  expect((await pages("list")).flat()).toEqual(["app/", ...own]);
  expect(await ask("list", { after: "app/" })).toContainEqual({ next: own[49] });
  expect(await pages("list", { folder: "app/" })).toEqual([["app/a/", "app/c/"]]);
  expect(await pages("list", { folder: "other/" })).toEqual([[]]);
  expect(await pages("list", { search: "/1" })).toEqual([["app/a/1", "app/c/1"]]);
  expect(await ask("key", { key: "other/1" })).toMatchObject({ code: "forbidden" });
});

test("the web page's route for one key returns the key's lock, and the untruncated value if requested", async () => {
  const bench = benchWith([]);
  const value = `\ufeff${"é".repeat(5000)}`;
  bench.operations([put("..", value)]);
  const session = lockKeys(bench, ["job"], "worker");
  const { ask } = asker(bench.store);
  expect(await ask("key", { key: "..", whole: "" })).toMatchObject([{ value, bytes: 10_003 }]);
  expect(await ask("key", { key: ".." })).toMatchObject([{ value: value.slice(0, 511), bytes: 10_003 }]);
  expect(await ask("key", { key: "job" })).toMatchObject([{ lock: { session, holder: "worker" } }]);
  expect(await ask("key", { key: "absent" })).toEqual([]);
  expect(await ask("key")).toMatchObject({ code: "bad-key" });
});

test("locks and sessions are paginated, also when relayed from another member", async () => {
  const bench = benchWith([]);
  const keys = numbered(110, (number) => `job/${number}`);
  const ids = keys.map((key) => lockKeys(bench, [key, `.raft-lite/receipts/${key}`]));
  const other = createHandler(fakeNode(), bench.store);
  const askMember = async (address: string, path: string) => other(new Request(address + path));
  const peers = [{ id: "B", address: "http://b", matchIndex: null, lag: null, contactMs: null }];
  const node = fakeNode({ status: () => ({ ...STATUS, raft: { ...STATUS.raft, peers } }) });
  const { ask, pages } = asker(new Bench().store, { host: { ...webHost, askMember } }, node);
  for (const [path, all] of [
    ["locks", keys],
    ["sessions", ids],
  ] as const) {
    expect(await pages(path, { node: "B" })).toEqual([all.slice(0, 50), all.slice(50, 100), all.slice(100)]);
    expect(await ask(path)).toEqual([]);
  }
  expect(await ask("sessions", { after: "x" })).toMatchObject({ code: "bad-parameter" });
});

test("locks are listed once and sorted, whatever their order of arrival, and apart from registrations", async () => {
  const bench = benchWith([]);
  const names = numbered(120, (number) => `job/${number}`);
  for (let at = 0; at < 120; at++) {
    const name = names[(at * 77) % 120]!;
    lockKeys(bench, [`.raft-lite/locks/${name}`, name]);
  }
  for (const name of ["web/2", "api/1"]) lockKeys(bench, [name], "registration");
  const { ask, pages } = asker(bench.store);
  const listed = (await pages("locks")).map((page) => page.map(lockNameOf));
  expect(listed).toEqual([names.slice(0, 50), names.slice(50, 100), names.slice(100)]);
  expect(await ask("locks", { registrations: "" })).toMatchObject([
    { key: "api/1", value: "" },
    { key: "web/2" },
  ]);
  const narrow = asker(bench.store, { token: `t ${SECRET} read:job/0011 read:web/` });
  expect((await narrow.pages("locks")).flat().map(lockNameOf)).toEqual(names.slice(110));
  expect(await narrow.pages("locks", { registrations: "" })).toEqual([["web/2"]]);
});
