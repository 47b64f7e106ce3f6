import { expect, it } from "vitest";
import { until } from "../../support/until.ts";
import { ORIGIN, testEnv } from "../support/cluster.ts";
import { faultsOf } from "../support/faulty-object.ts";

it.each([
  ["a write", "write", "/command"],
  ["an injected stop", "stop", "/chaos/stop"],
])("%s is not acknowledged if its sync fails", async (_, name, path) => {
  const post = async (path: string) => {
    const init = { method: "POST", body: JSON.stringify({ cmd: "SET x=1" }) };
    const response = await testEnv.FAULTY.getByName(name).fetch(`${ORIGIN}${path}`, init);
    await response.text();
    return response.ok;
  };
  await until("the node leads", () => post("/command"));
  const faults = faultsOf(name);
  // The failure comes late, so that a response that does not wait for the sync gets out first.
  faults.syncing = scheduler.wait(200);
  faults.isKilledBySync = true;
  expect(await post(path).catch(() => false)).toBe(false);
  faults.isKilledBySync = false;
});
