import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { ConnectOptions } from "../../../../exports/client.ts";
import { connect, watch } from "../../../../exports/client.ts";
import { DIGEST_HEADER, TYPED_VALUE_TYPE } from "../../../../shared/protocol/object-calls.ts";
import type { till } from "../../../support/remote-object.ts";

let sent: (string | null)[];

function handle(token: ConnectOptions["token"], isSilent = false) {
  const headers = { "content-type": TYPED_VALUE_TYPE, [DIGEST_HEADER]: "d" };
  const fetch = async (request: Request) => {
    sent.push(request.headers.get("authorization"));
    if (isSilent) await new Promise(() => undefined);
    return new Response(`{"result":${sent.length}}`, { headers });
  };
  return connect<typeof till>({ nodes: ["http://127.0.0.1:1"], token, fetch, timeoutMs: 5_000 });
}

beforeEach(() => {
  sent = [];
  vi.useFakeTimers();
});
afterEach(() => void vi.useRealTimers());

test("a token function is asked before each call and each poll, and may give no token", async () => {
  const tokens = ["a", undefined, null, "b", "c"];
  const shop = handle(async () => tokens.shift());
  for (let call = 0; call < 3; call++) await shop.count();
  for await (const count of watch(shop, "count")) if (count === 5) break;
  expect(sent).toEqual(["Bearer a", null, null, "Bearer b", "Bearer c"]);
  expect(vi.getTimerCount()).toBe(0);
});

test("nothing is sent if the token function throws, gives no valid token, or takes too long", async () => {
  const cause = new Error("offline");
  const failing = handle(() => {
    throw cause;
  });
  await expect(failing.count()).rejects.toMatchObject({ code: "bad-token", outcome: "none", cause });
  await expect(handle(() => "a b").count()).rejects.toMatchObject({ code: "bad-token", status: 400 });
  const slow = handle(() => new Promise((resolve) => setTimeout(resolve, 6_000, "a")));
  const late = slow.count().catch((error) => error);
  await vi.advanceTimersByTimeAsync(5_000);
  expect(await late).toMatchObject({ code: "timeout", outcome: "none" });
  await vi.runAllTimersAsync();
  expect(sent).toEqual([]);
});

test("the wait for the token counts towards the call's timeout", async () => {
  const ended = vi.fn();
  handle(() => new Promise((resolve) => setTimeout(resolve, 3_000, "a")), true)
    .count()
    .catch(ended);
  await vi.advanceTimersByTimeAsync(5_000);
  expect(ended).toHaveBeenCalled();
});

test("a watch continues after its token function has failed, unless the error has a 4xx status", async () => {
  const token = vi.fn().mockRejectedValueOnce(new Error("offline")).mockResolvedValueOnce("a");
  token.mockRejectedValue(Object.assign(new Error("signed out"), { status: 401 }));
  const onRetry = vi.fn();
  const counts = watch(handle(token), "count", { onRetry });
  const first = counts.next();
  await vi.advanceTimersByTimeAsync(1_000);
  expect((await first).value).toBe(1);
  await expect(counts.next()).rejects.toMatchObject({ code: "bad-token", status: 401 });
  expect(onRetry).toHaveBeenCalledOnce();
});

test("a watch can be ended while it waits for its token", async () => {
  const counts = watch(
    handle(() => new Promise(() => undefined)),
    "count",
  );
  const next = counts.next();
  await counts.return();
  expect((await next).done).toBe(true);
  expect(vi.getTimerCount()).toBe(0);
});
