import { constants } from "node:buffer";
import { expect, test } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { keysCall, listCall } from "../../../../shared/client/calls/reads.ts";
import { perform } from "../../../../shared/client/transport/perform.ts";
import { watchPrefix } from "../../../../shared/client/watch/watch.ts";

test("a list that is too large for one string says so, and is not read again", { tags: "long" }, async () => {
  const body = new Uint8Array(constants.MAX_STRING_LENGTH + 1);
  const reply = { status: 200, headers: new Headers({ "x-consul-index": "1" }), body };
  let requests = 0;
  const caller = createCaller({ nodes: ["http://127.0.0.1:1"] }, async () => {
    requests++;
    return { type: "reply", reply };
  });
  const error = {
    code: "list-too-large",
    outcome: "none",
    message: expect.stringContaining("longer prefixes, or paginate with scan()"),
  };
  await expect(perform(caller, listCall(""))).rejects.toMatchObject(error);
  await expect(perform(caller, keysCall(""))).rejects.toMatchObject(error);
  await expect(watchPrefix(caller, "", {}).next()).rejects.toMatchObject(error);
  expect(requests).toBe(3);
});
