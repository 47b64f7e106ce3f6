import { expect, onTestFinished, test, vi } from "vitest";
import { slowStartReporter } from "../../ec2-node/slow-start.ts";

test("a start says what it is reading after 3 s, and then every 10 s", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const messages: string[] = [];
  const reportIfSlow = slowStartReporter(
    "data/A",
    () => 2 ** 30,
    (message) => messages.push(message),
  );
  for (let ms = 0; ms < 20_000; ms += 100) {
    reportIfSlow();
    vi.advanceTimersByTime(100);
  }
  expect(messages).toEqual(
    [3, 13].map((seconds) => expect.stringMatching(`reading .* 1.07 GB .* in data/A \\(${seconds} s so far`)),
  );
});
