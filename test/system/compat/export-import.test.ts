import { expect } from "vitest";
import { openCopiesSite } from "../../support/edge/copies-site.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { firstReleaseMissing, PRESENT, unpackRelease } from "./support/release.ts";

test.skipIf(firstReleaseMissing !== null)(
  "members of 0.9 apply an import, and serve it after a rollback",
  async ({ sandbox }) => {
    const [now, old] = [PRESENT.folder, unpackRelease("ninth").folder];
    const { ask, deploy } = await openCopiesSite(sandbox);
    await deploy({ folders: [now, now, old, old] });
    await ask("friday/book/2000");
    await ask("friday/save");
    await ask("friday/book/5");
    expect([await ask("friday/restore"), await ask("copy/restore")]).toEqual(["done", "done"]);
    await deploy({ folders: [old, old, old, old] });
    expect([await ask("friday/book/1"), await ask("copy/count")]).toEqual([2001, 2000]);
    await deploy({ folders: [now, old, old, old] });
    expect([await ask("friday/save"), await ask("friday/restore")]).toEqual([
      "older-members",
      "older-members",
    ]);
    expect(await ask("friday/count")).toBe(2001);
  },
);
