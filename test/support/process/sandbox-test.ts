import { test as base } from "vitest";
import { Sandbox } from "./sandbox.ts";

// Sandbox has its own file because scripts use it too, and vitest can be imported only inside a test run.
export { BIN, CHECKOUT, NODE, Sandbox } from "./sandbox.ts";

/** A `test` that provides a new sandbox, and prints the output of its processes if the test fails. */
export const test = base.extend<{ sandbox: Sandbox }>({
  sandbox: async ({ onTestFailed }, use) => {
    const sandbox = new Sandbox();
    onTestFailed(() => console.error(sandbox.transcript()));
    await use(sandbox);
    await sandbox.dispose();
  },
});
