import { expect, test } from "vitest";
import { RefusalCounts } from "../../../../shared/health/refusal-counts.ts";
import { createHandler } from "../../../../shared/http/handler.ts";
import { httpError } from "../../../../shared/http/http-error.ts";
import { expositionText } from "../../../../shared/http/observe/metrics-route.ts";
import { SyncTimes } from "../../../../shared/replica/observe/sync-times.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { fakeNode } from "../support.ts";

test("each bucket of the disk sync histogram counts the syncs up to its upper limit in seconds", () => {
  const times = new SyncTimes();
  for (const ms of [1, 4, 19_995]) times.add(ms);
  const text = expositionText([times.histogram()]);
  for (const end of ['"0.0005"} 0', '"0.001"} 1', '"10"} 2', '"+Inf"} 3', "_sum 20", "_count 3"])
    expect(text).toContain(`${end}\n`);
});

test("the metric of rejected requests labels malformed error codes, and codes beyond the first 100, as `other`", () => {
  const counts = new RefusalCounts();
  counts.add("no such user: Ann");
  for (let at = 0; at < 200; at++) counts.add(`code-${at}`);
  const { samples } = counts.family();
  expect(samples).toHaveLength(100);
  expect(JSON.stringify(samples)).not.toContain("Ann");
  expect(samples.reduce((sum, { value }) => sum + value, 0)).toBe(201);
});

test("quotes, backslashes and newlines in metric labels are escaped", () => {
  const samples = [{ labels: { a: '"\\\n' }, value: 1 }];
  expect(expositionText([{ name: "m", help: "", type: "gauge", samples }])).toContain(
    String.raw`m{a="\"\\\n"} 1`,
  );
});

test("/metrics answers while the store is closed", async () => {
  const reply = await createHandler(fakeNode(), new KeyValueStore())(new Request("http://h/metrics"));
  expect(reply.status).toBe(200);
});

test.each([
  [15, false],
  [13, true],
  [-1, true],
])("/health warns of a certificate that expires in %i days: %s", async (days, isNamed) => {
  const end = new Date(Date.now() + days * 86_400_000);
  const handler = createHandler(fakeNode(), null, { certificateEndsAt: () => end.getTime() });
  expect(await (await handler(new Request("http://h/health"))).json()).toEqual({
    ok: true,
    node: "A",
    ...(isNamed && { certificateExpires: end.toISOString() }),
  });
});

test("`checkPeer` applies only to the peer routes", async () => {
  const handler = createHandler(fakeNode(), null, {
    checkPeer() {
      throw httpError(403, "stranger", "not a peer");
    },
  });
  for (const path of ["raft", "requestVote", "append_entries", "timeoutNow", "installSnapshot"]) {
    expect((await handler(new Request(`http://h/${path}`, { method: "POST", body: "{}" }))).status).toBe(403);
  }
  expect((await handler(new Request("http://h/status"))).status).toBe(200);
});
