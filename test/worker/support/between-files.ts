import { reset } from "cloudflare:test";
import { afterAll, vi } from "vitest";

/** Runs before each test file. The files share one runtime, so none may inherit a mock or a Durable Object. */

vi.restoreAllMocks();
vi.useRealTimers();

afterAll(async () => {
  await reset();
  // Output after the vitest worker's last message to its pool is sent with the next message, which itself waits for that
  // output, so the run never ends. (Seen with plugin 1.4.10 and vitest 5.1.1; printing every millisecond reproduces it each
  // time.) Earlier output is safe, because the hook's result is a message of its own.
  for (const level of ["debug", "log", "info", "warn", "error"] as const)
    vi.spyOn(console, level).mockReturnValue();
});
