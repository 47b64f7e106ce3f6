import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { Undecided } from "../../../../shared/replica/requests.ts";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import { commandEntry, utf8 } from "../../store/support.ts";
import { FACES } from "../support.ts";
import type { Problem } from "./support.ts";
import { Kv, SoloNode } from "./support.ts";

/** Simulates a restarted node that does not yet know whether the last commands in its log are committed. */
class Restarted implements Undecided {
  appliedIndex = 5;
  *[Symbol.iterator]() {
    yield commandEntry(6, TEXT_SCHEMA, utf8("SET new/a=1"));
    yield commandEntry(7, TEXT_SCHEMA, utf8("SET new/b=1"));
  }
}

describe.each(FACES)("?stale right after a start, over %s", (_name, open) => {
  let kv: Kv;
  let undecided: Restarted | null;

  beforeEach(async () => {
    undecided = new Restarted();
    kv = await Kv.open(open, new SoloNode({ undecided: () => undecided }));
    kv.solo.bench.command("SET old/a=1");
  });
  afterEach(() => kv.close());

  const statusOf = async (path: string) => (await kv.get(path)).status;

  test("a stale read after a restart never reports a possibly acknowledged write as missing", async () => {
    const reply = await kv.call<Problem>("GET", "/new/a?stale");
    expect(reply).toMatchObject({ status: 503, body: { code: "commit-unknown", outcome: "none" } });
    for (const path of ["/new/a?stale&raw", "/new/?stale&recurse", "/?stale&keys", "/new/a?stale&index=2"]) {
      expect(await statusOf(path), path).toBe(503);
    }
  });

  test("after a restart, a stale read is served if its key is untouched by the log entries that await replay", async () => {
    expect(await statusOf("/old/a?stale")).toBe(200);
    expect(await statusOf("/old/?stale&recurse")).toBe(200);
    expect(await statusOf("/other?stale")).toBe(404);
  });

  test("a stale read after a restart is served once the commands for its key are applied", async () => {
    expect(await statusOf("/new/a?stale")).toBe(503);
    undecided!.appliedIndex = 6;
    expect(await statusOf("/new/a?stale")).toBe(404);
    expect(await statusOf("/new/b?stale")).toBe(503);
    undecided = null;
    expect(await statusOf("/new/b?stale")).toBe(404);
  });

  test("a linearizable read after a restart is served even if a stale read would be refused", async () => {
    expect(await statusOf("/new/a")).toBe(404);
  });
});
