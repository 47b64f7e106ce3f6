import { expect, onTestFinished, test, vi } from "vitest";
import { loadEnvironment } from "../../../worker/config/load-environment.ts";

test("a Worker accepts credentials with suspicious punctuation, and warns once for each", () => {
  const warned = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  onTestFinished(() => warned.mockRestore());
  const token = `admin ${"7e".repeat(16)}; all`;
  const env = { RAFT: { getByName() {} }, RAFT_TOKEN: token, RAFT_SECRET: `"${"9b".repeat(16)}"` };
  loadEnvironment(env, "RAFT");
  expect(loadEnvironment(env, "RAFT")).toMatchObject({ config: { token } });
  expect(warned.mock.calls.flat()).toEqual([
    expect.stringContaining("RAFT_SECRET has quotes"),
    expect.stringContaining("RAFT_TOKEN has a comma or a semicolon"),
  ]);
});
