import { expect, test } from "vitest";
import { MINUTE, openBackedUpGroups } from "../../support/virtual/backed-up-groups.ts";
import { pause } from "../../support/virtual/platform.ts";
import { importFrom, releasesMissing, unpackRelease } from "../../system/compat/support/release.ts";

type Library = Parameters<ReturnType<typeof openBackedUpGroups>["deploy"]>[1];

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

test.skipIf(releasesMissing !== null).for([
  ["request", "an upgrade from"],
  ["response", "an upgrade from"],
  ["request", "a rollback to"],
  ["response", "a rollback to"],
] as const)(
  "a vote that has lost its %s is completed after %s 0.13",
  { tags: "long" },
  async ([lost, change]) => {
    const old = await importFrom<Library>(unpackRelease("0.13"), "exports/main", "exports/worker");
    const [before, after] = change === "a rollback to" ? [undefined, old] : [old, undefined];
    await withExport(async ({ platform, deploy }, text) => {
      const first = deploy(null, before);
      platform.stop("C");
      platform.onCall = (_, request, phase) => {
        if (!Object.hasOwn(Object(request), "proposeFirstIndex") || phase !== lost) return;
        platform.stop("A");
        throw new Error("Network connection lost.");
      };
      await expect(first.import("room", text)).rejects.toThrow();
      platform.onCall = () => undefined;
      const room = deploy(null, after).getByName("room");
      const downs = ["C", "", "A", "B"];
      for (const id of downs) {
        platform.down.clear();
        platform.stop(id);
        await pause(MINUTE);
        expect(await room.note(id)).toBeGreaterThan(INDEX);
      }
      expect(await room.notes()).toEqual(downs);
    });
  },
);
