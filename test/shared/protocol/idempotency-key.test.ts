import { expect, onTestFinished, test, vi } from "vitest";
import {
  createIdempotencyKey,
  splitTimeout,
  timeoutWithCall,
} from "../../../shared/protocol/idempotency-key.ts";

test("an idempotency key holds only bytes that were drawn for it, so copies of a process share no nonce", () => {
  const draw = vi.spyOn(crypto, "getRandomValues");
  onTestFinished(() => draw.mockRestore());
  for (let count = 1; count <= 200; count++) {
    const call = createIdempotencyKey(1234);
    expect(draw).toHaveBeenCalledTimes(count);
    expect(call.id).toBe(`${Buffer.from(draw.mock.results.at(-1)!.value).toString("hex")}-1234`);
    expect(splitTimeout(timeoutWithCall(5, call))).toEqual({ timeout: "5", call });
  }
});
