import { expect, test } from "vitest";
import { socketAnswers } from "../../../../shared/client/object/socket.ts";
import { REAUTHORIZE_CODE } from "../../../../shared/protocol/object-calls.ts";

test("a socket that is closed for a new authorization is reopened, and does not count as a failure", async () => {
  const socket = Object.assign(new EventTarget(), { send: () => undefined, close: () => undefined });
  const end = socketAnswers(() => socket, 5000, new AbortController().signal).next();
  socket.dispatchEvent(Object.assign(new Event("close"), { code: REAUTHORIZE_CODE }));
  expect(await end).toEqual({ done: true, value: "expired" });
});
