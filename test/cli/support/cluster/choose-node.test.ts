import { once } from "node:events";
import type { RequestListener } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { chosenFirst } from "../../../../cli/support/cluster/http-json.ts";

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a healthy node is asked before a frozen one, whose connection is closed at once", async () => {
  const asked = Promise.withResolvers<void>();
  let isClosed = false;
  const frozen = await serve(({ socket }) => {
    socket.on("close", () => {
      isClosed = true;
    });
    asked.resolve();
  });
  const healthy = await serve((_request, response) => void asked.promise.then(() => response.end("{}")));
  expect(await chosenFirst([frozen, healthy])).toEqual([healthy, frozen]);
  await vi.waitFor(() => expect(isClosed).toBe(true), 2_000);
});
