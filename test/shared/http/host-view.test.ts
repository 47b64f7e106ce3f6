import { expect, test } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { createHandlerWith } from "../../../shared/http/handler.ts";
import type { HostView } from "../../../shared/http/host-view.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import { refusal, refusalError } from "../../../shared/protocol/refusal.ts";
import { noLeaderError } from "../../../shared/replica/refusals.ts";
import { EMPTY_STORE, fakeNode } from "./support.ts";

const STORED = "B at http://stored/B is down";
const SHOWN = "B at http://worker.test/B is down";

const view: HostView = {
  showAddress: (text, request) => text.replaceAll("http://stored", new URL(request.url).origin),
  workerPath: () => "/raft",
  problems: () => [STORED],
  warning: () => "no backup",
};

async function textAt(
  path: string,
  overrides: Partial<NodeApi> = {},
  error = noLeaderError("No leader is known", "none", STORED),
): Promise<string> {
  const node = fakeNode({ read: () => Promise.reject(error), ...overrides });
  const fetch = (): Promise<Response> => Promise.reject(error);
  const handler = createHandlerWith((_, table) => table, node, EMPTY_STORE, { view, fetch });
  return await (await handler(new Request(`http://worker.test${path}`))).text();
}

test.for(["/v1/kv/x", "/v1/session/list", "/own"])("an error of %s shows usable addresses", async (path) => {
  expect(await textAt(path)).toContain(SHOWN);
});

test.for([400, 409, 500, 503])("a program's refusal with status %i keeps its text", async (status) => {
  const error = refusalError(refusal(new RaftLiteError("bad-argument", STORED, { status })));
  expect(await textAt("/own", {}, error)).toContain(STORED);
});

test.for(["/status", "/v1/observe"])("%s has the host's problems", async (path) => {
  expect(JSON.parse(await textAt(path)).raft.problem).toBe(SHOWN);
});

test("/health has the host's warning after the node's", async () => {
  const text = await textAt("/health", { health: () => ({ healthy: true, warning: STORED }) });
  expect(JSON.parse(text).warning).toBe(`${SHOWN}; no backup`);
});

test("/health shows usable addresses in the reason of an unhealthy node", async () => {
  const text = await textAt("/health", { health: () => ({ healthy: false, reason: STORED }) });
  expect(JSON.parse(text)).toMatchObject({ reason: SHOWN, detail: SHOWN });
});
