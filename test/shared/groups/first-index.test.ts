import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import type { MemberAnswer } from "../../../shared/groups/member-rpc.ts";
import { FirstIndex } from "../../../worker/groups/first-index.ts";
import type { PlatformStorage } from "../../../worker/platform/platform-types.ts";
import { MINUTE, openBackedUpGroups } from "../../support/virtual/backed-up-groups.ts";
import { pause } from "../../support/virtual/platform.ts";
import { releasesMissing, unpackRelease } from "../../system/compat/support/release.ts";

const INDEX = 5_000_000_000;

/** Runs `use` with the export of a group that has the note "old", as if it had been made at `INDEX`. */
function withExport(use: (site: ReturnType<typeof openBackedUpGroups>, text: string) => Promise<void>) {
  const site = openBackedUpGroups(null);
  return site.platform.run(async () => {
    const index = await site.groups.getByName("source").note("old");
    const exported = JSON.parse(await site.groups.export("source"));
    expect(exported.index).toBe(index);
    await use(site, JSON.stringify({ ...exported, index: INDEX }, null, 2));
  });
}

async function loadOldRelease() {
  const load = (file: string) => import(pathToFileURL(join(unpackRelease("0.12").folder, file)).href);
  return { ...(await load("exports/main.ts")), ...(await load("exports/worker.ts")) };
}

/** Like `withExport`. `rollBack` resets all members, and runs those in `ids` on 0.12. The Worker keeps this release. */
async function withMixedReleases(
  use: (
    site: ReturnType<typeof openBackedUpGroups>,
    text: string,
    rollBack: (ids: string) => void,
  ) => Promise<void>,
) {
  const old = await loadOldRelease();
  await withExport((site, text) => {
    const { platform } = site;
    const Present = platform.Class;
    site.deploy(null, old);
    const Old = platform.Class;
    return use(site, text, (ids) => {
      platform.Class = new Proxy(Old, {
        construct: (_, [state, env]) =>
          Reflect.construct(ids.includes(state.id.name[0]) ? Old : Present, [state, env]),
      });
      platform.reset();
    });
  });
}

test.for(["", "A", "B", "C"])("an import creates a group above its index, with the member '%s' down", (id) =>
  withExport(async ({ platform, groups, room }, text) => {
    platform.stop(id);
    await groups.import("room", text);
    expect(await room.note("new")).toBeGreaterThan(INDEX);
    // The member that was down starts at 1, and must catch up to form a majority.
    platform.down.clear();
    await pause(MINUTE);
    platform.stop(id === "A" ? "B" : "A");
    expect(await room.note("newer")).toBeGreaterThan(INDEX);
    expect(await room.notes()).toEqual(["old", "new", "newer"]);
  }),
);

test("a restore creates a group above its backup's index", () =>
  withExport(async ({ bucket, room, deploy }, text) => {
    await bucket.put("room/2026-01-01T00:00:00.000Z", text);
    expect((await deploy().restore("room", { before: Date.now() })).undo).toBe(null);
    expect(await room.note("new")).toBeGreaterThan(INDEX);
  }));

test("an existing group keeps its indexes, and an export without one starts again", () =>
  withExport(async ({ groups, room }, text) => {
    await groups.import("room", JSON.stringify({ ...JSON.parse(text), index: undefined }));
    const first = await room.note("new");
    await groups.import("room", text);
    expect([first < 10, await room.note("newer")]).toEqual([true, first + 2]);
    await expect(groups.import("hall", text.replace(`${INDEX}`, "9".repeat(16)))).rejects.toThrow(
      "too large",
    );
  }));

test("an import into an existing group succeeds if one member is blank and another is down", () =>
  withExport(async ({ platform, groups, room }, text) => {
    platform.stop("A");
    await room.note("replaced");
    platform.down.clear();
    platform.stop("C");
    await groups.import("room", text);
    expect(await room.notes()).toEqual(["old"]);
  }));

test.for(["", "{}", "[object Object]", '{"format":1,"migra'])(
  "importing '%s' by mistake does not create the group at index 1",
  (mistake) =>
    withExport(async ({ groups, room }, text) => {
      await expect(groups.import("room", mistake)).rejects.toMatchObject({ code: "bad-argument" });
      await groups.import("room", text);
      expect(await room.note("new")).toBeGreaterThan(INDEX);
    }),
);

test("a user's field named index is not taken for the export's", () =>
  withExport(async ({ groups, room }) => {
    await groups.getByName("source").note('{"index":900000}');
    const { index: _, ...older } = JSON.parse(await groups.export("source"));
    await groups.import("room", JSON.stringify(older));
    expect(await room.note("new")).toBeLessThan(10);
  }));

test(
  "imports and writes that race to create a group, with resets and lost RPCs, leave one log",
  { tags: "long" },
  () =>
    withExport(async ({ platform, groups }, text) => {
      const { random } = platform;
      for (let round = 0; round < 30; round++) {
        const name = `race ${round}`;
        const group = groups.getByName(name);
        platform.onCall = () => {
          if (random.int(0, 3) === 0) throw new Error("Network connection lost.");
        };
        const steps = [
          () => groups.import(name, text),
          () => groups.import(name, text.replace(`${INDEX}`, "777")),
          () => group.note("racing"),
          () => platform.reset("ABC"[random.int(0, 2)]),
        ];
        await Promise.allSettled(steps.map((step) => pause(random.int(0, 200)).then(step)));
        platform.onCall = () => undefined;
        await pause(MINUTE);
        const notes: string[] = [];
        let last = 0;
        // Each pair of members must be able to go on from what the pair before has written.
        for (const id of ["", "A", "B", "C"]) {
          platform.down.clear();
          platform.stop(id);
          const index = await group.note(`without ${id}`);
          expect(index).toBeGreaterThan(last);
          last = index;
          notes.push(`without ${id}`);
        }
        platform.down.clear();
        expect((await group.notes()).slice(-4)).toEqual(notes);
      }
      expect(platform.logs.filter((line) => /Invariant|contradict|diverge/i.test(line))).toEqual([]);
    }),
);

test("a member does not give up its proposal for peers on 0.12, which may accept it after their upgrade", async () => {
  const kv = new Map<string, unknown>();
  const storage = {
    kv: { get: (key: string) => kv.get(key), put: (key: string, value: unknown) => kv.set(key, value) },
    sql: { exec() {} },
    transactionSync: (write: () => void) => write(),
  } as unknown as PlatformStorage;
  let answer = { error: { code: "unknown-command" } } as MemberAnswer;
  const member = new FirstIndex(storage, () => [Promise.resolve(answer), Promise.resolve(answer)]);
  member.propose(100);
  await expect(member.settle()).rejects.toMatchObject({ code: "no-leader" });
  answer = { value: 1 };
  await member.settle();
  expect(member.value).toBe(1);
});

test.skipIf(releasesMissing !== null).for([
  ["request", 2, "ABC"],
  ["response", 2, "ABC"],
  ["response", INDEX, "ABC"],
  ["request", 8, "BC"],
  ["response", 8, "BC"],
] as const)(
  "a rollback to 0.12 at a vote's %s for index %i, of the members %s, loses no write, and the next upgrade heals the group",
  { tags: "long" },
  async ([interrupted, index, rolledBack]) => {
    const old = await loadOldRelease();
    await withExport(async ({ platform, groups, deploy }, text) => {
      const stopOnly = (id: string) => {
        platform.down.clear();
        platform.stop(id);
      };
      platform.stop("C");
      platform.onCall = (_, request, phase) => {
        if (!Object.hasOwn(Object(request), "proposeFirstIndex") || phase !== interrupted) return;
        platform.stop("A");
        throw new Error("Network connection lost.");
      };
      await expect(groups.import("room", text.replace(`${INDEX}`, `${index}`))).rejects.toThrow();
      platform.onCall = () => undefined;
      const notes: string[] = [];
      const Present = platform.Class;
      const before = deploy(null, old).getByName("room");
      const Old = platform.Class;
      platform.Class = new Proxy(Old, {
        construct: (_, [state, env]) =>
          Reflect.construct(rolledBack.includes(state.id.name[0]) ? Old : Present, [state, env]),
      });
      stopOnly("");
      if (rolledBack === "BC") {
        // A asks for the votes again. Then it is cut off from B, before any election.
        platform.onCall = (name, request) => {
          const isVote = Object.hasOwn(Object(request), "proposeFirstIndex");
          if (isVote && name.startsWith("B")) void pause(500).then(() => platform.stop("B"));
          else if (typeof request === "string" && name.startsWith("B"))
            throw new Error("Network connection lost.");
        };
        await before.note("first").then(
          () => notes.push("first"),
          () => undefined,
        );
        platform.onCall = () => undefined;
      }
      for (const id of ["B", "", "A"]) {
        stopOnly(id);
        await pause(MINUTE);
        await before.note(`without ${id}`).then(
          () => notes.push(`without ${id}`),
          () => undefined,
        );
      }
      const after = deploy(null).getByName("room");
      for (const id of ["", "A", "B", "C"]) {
        stopOnly(id);
        await pause(MINUTE);
        await after.note(`later without ${id}`);
      }
      expect(await after.notes()).toEqual(expect.arrayContaining(notes));
      if (interrupted === "response") expect(notes.slice(-2)).toEqual(["without ", "without A"]);
    });
  },
);

test.skipIf(releasesMissing !== null).for(["A", "B", "C", "AB", "AC", "BC", "ABC"])(
  "with the members %s on 0.12, an import creates a group above its index, or succeeds after the upgrade",
  { tags: "long" },
  (ids) =>
    withMixedReleases(async ({ platform, groups, room }, text, rollBack) => {
      rollBack(ids);
      if (ids.length > 1) {
        const refusal = { code: "older-members", status: 409, details: { outcome: "none" } };
        let calls = 0;
        platform.onCall = () => void calls++;
        await expect(groups.import("room", text)).rejects.toMatchObject(refusal);
        expect(calls).toBeLessThan(20);
        rollBack("");
      }
      await groups.import("room", text);
      rollBack("");
      expect(await room.note("new")).toBeGreaterThan(INDEX);
    }),
);

test.skipIf(releasesMissing !== null)("members on 0.12 import into an existing group", { tags: "long" }, () =>
  withMixedReleases(async ({ groups, room }, text, rollBack) => {
    rollBack("ABC");
    await room.note("replaced");
    await groups.import("room", text);
    expect(await room.notes()).toEqual(["old"]);
  }),
);

test.skipIf(releasesMissing !== null).for(["", "C"])(
  "an import creates a group above its index if the first proposer is rolled back to 0.12, with the member '%s' down",
  { tags: "long" },
  (id) =>
    withMixedReleases(async ({ platform, groups, room }, text, rollBack) => {
      rollBack("");
      platform.onCall = (_, request) => {
        if (!Object.hasOwn(Object(request), "proposeFirstIndex")) return;
        // The request to the other peer is lost too.
        platform.onCall = () => {
          platform.onCall = () => undefined;
          throw new Error("Network connection lost.");
        };
        rollBack("A");
        platform.stop(id);
        throw new Error("Network connection lost.");
      };
      const returned = pause(10_000).then(() => platform.down.clear());
      const [{ status }] = await Promise.allSettled([groups.import("room", text), returned]);
      if (status === "rejected") await groups.import("room", text);
      if (id === "") expect(status).toBe("fulfilled");
      expect(await room.note("new")).toBeGreaterThan(INDEX);
    }),
);
