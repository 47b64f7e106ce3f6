import { beforeAll, describe, expect, test } from "vitest";
import { Access } from "../../../../shared/http/access/access.ts";
import { bodyTooLarge } from "../../../../shared/http/limits.ts";
import { Caller, UNKNOWN_SESSION } from "./support.ts";

/**
 * Texts that Consul's clients or released Raft Lite clients match. Do not update a pattern: restore the text.
 * errors.test.ts pins the first words of the errors for bad input.
 */

describe("errors of keys and sessions", () => {
  let api: Caller;
  let holder: string;
  let other: string;
  beforeAll(async () => {
    api = await Caller.open("A");
    holder = await api.session();
    other = await api.session();
    await api.put(`kv/held?acquire=${holder}`);
    const ended = await api.session();
    await api.put(`kv/delayed?acquire=${ended}`);
    await api.put(`session/destroy/${ended}`);
  });

  async function errorOf(step: object): Promise<string> {
    return ((await api.txn(step)).body as { Errors: { What: string }[] }).Errors[0]!.What;
  }

  // Raft Lite's client matches this in a transaction's errors, and Patroni in the response to `acquire`.
  test('locking with an ended session fails with "invalid session"', async () => {
    expect(await errorOf({ Verb: "lock", Key: "a", Session: UNKNOWN_SESSION })).toMatch(/^invalid session/);
    expect((await api.put(`kv/a?acquire=${UNKNOWN_SESSION}`)).text).toMatch(/^invalid session/);
  });

  // Patroni matches the start of this error.
  test('a TTL below the minimum fails with "Invalid Session TTL"', async () => {
    expect((await api.put("session/create", { TTL: "5s" })).text).toBe(
      "Invalid Session TTL '5s', must be between [10s=24h0m0s]",
    );
  });

  test("renewing an ended session fails in Consul's wording", async () => {
    expect((await api.put(`session/renew/${UNKNOWN_SESSION}`)).text).toBe(
      `Session id '${UNKNOWN_SESSION}' not found`,
    );
  });

  // These errors have no code in Consul's format. They are also results of log entries, which all releases must agree on.
  test("a failed transaction step is reported in Consul's wording", async () => {
    const { ModifyIndex } = (await api.row("held"))!;
    const steps: [Verb: string, Key: string, error: string][] = [
      ["cas", "held", 'failed to set key "held", index is stale'],
      ["delete-cas", "held", 'failed to delete key "held", index is stale'],
      ["lock", "held", 'failed to lock key "held", lock is already held'],
      ["lock", "delayed", 'failed to lock key "delayed" due to lock delay'],
      ["unlock", "held", `failed to unlock key "held", lock isn't held, or is held by another session`],
      ["get", "none", `key "none" doesn't exist`],
      ["check-not-exists", "held", 'key "held" exists'],
      ["check-index", "none", `failed to check index, key "none" doesn't exist`],
      [
        "check-index",
        "held",
        `failed index check for key "held", current modify index ${ModifyIndex} != 999`,
      ],
      ["check-session", "none", `failed to check session, key "none" doesn't exist`],
      [
        "check-session",
        "held",
        `failed session check for key "held", current session "${holder}" != "${other}"`,
      ],
    ];
    for (const [Verb, Key, error] of steps) {
      const guard = /cas|index/.test(Verb) ? { Index: 999 } : { Session: other };
      expect(await errorOf({ Verb, Key, ...guard })).toBe(error);
    }
  });
});

// Terraform and OpenTofu split a state into chunks only if the error contains "too large".
test('an oversized body fails with "too large"', () => {
  expect(bodyTooLarge(10).message).toBe("Request body too large, max size: 10 bytes");
  expect(bodyTooLarge(10, 11).message).toBe("Request body(11 bytes) too large, max size: 10 bytes");
});

test('a missing right fails with "Permission denied"', () => {
  const access = new Access({ name: "app", hasAll: false, read: [], write: [] });
  expect(() => access.check("write", "a")).toThrow(/^Permission denied/);
});

test('a request to a leaderless node fails with "No cluster leader"', { tags: "long" }, async () => {
  const api = await Caller.open();
  api.world.isolate(api.machine);
  await api.world.until(() => api.machine.leaderId === null);
  expect((await api.put("session/create")).text).toMatch(/^No cluster leader/);
});
