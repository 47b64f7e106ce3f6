import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { Socket } from "node:net";
import { connect } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { AcceptBursts } from "../../../ec2-node/http/accept-bursts.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { TlsListener } from "../../../ec2-node/tls/tls-listener.ts";
import type { HttpRequest } from "../../../shared/http/request.ts";
import { withDirectory } from "../../shared/storage/support.ts";
import { until } from "../../support/until.ts";
import { writeSet } from "../tls/support.ts";

const QUEUED = 40;

/** The clock moves only with the tests' turns, so that a slow machine does not end a hold. */
let now = 0;
beforeEach(() => void vi.spyOn(performance, "now").mockImplementation(() => now));

interface Setup {
  readonly hasFastPath?: boolean;
  readonly tls?: { readonly listener: TlsListener; readonly ca: string };
}

/**
 * Queues connections at a server, and calls `act` with an older connection after the fifth is accepted. Returns how many had
 * been accepted at each call of the handler.
 */
async function duringBurst(act: (open: Socket) => void, { hasFastPath = false, tls }: Setup = {}) {
  let accepted = 0;
  const served: number[] = [];
  const handler = async () => {
    served.push(accepted);
    return new Response("ok");
  };
  const server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath, tls: tls?.listener });
  const address = { host: "127.0.0.1", port: server.port };
  const open = tls ? connectTls({ ...address, ca: tls.ca }) : connect(address);
  open.write(request("GET /v1/kv/first"));
  await once(open, "data");
  served.length = 0;
  const onAccepted = () => {
    if (++accepted === 5) act(open);
  };
  subscribe("net.server.socket", onAccepted);
  const sockets = [open, ...Array.from({ length: QUEUED }, () => connect(address))];
  onTestFinished(async () => {
    unsubscribe("net.server.socket", onAccepted);
    for (const socket of sockets) socket.destroy();
    await server.close(0);
  });
  await until("all connections are accepted", () => accepted === QUEUED);
  for (let turn = 0; turn < 3; turn++) await nextTurn();
  return served;
}

const request = (line: string) => `${line} HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n`;
const put = (open: Socket) => void open.write(request("PUT /v1/kv/k"));

// Elsewhere, loopback connections may not be queued at once, or several may be accepted in one turn.
describe.skipIf(process.platform !== "linux")("while connections are queued", () => {
  test.each([
    ["the fast path", true],
    ["node:http", false],
  ])("a request on %s waits until they are accepted", async (_, hasFastPath) => {
    expect(await duringBurst(put, { hasFastPath })).toEqual([QUEUED]);
  });

  test("a request over TLS waits until they are accepted", () =>
    withDirectory(async (directory) => {
      const { files, pem } = await writeSet(directory, await createCa());
      const tls = new NodeTls(files, () => undefined);
      onTestFinished(() => tls.close());
      const listener = new TlsListener(tls, "clients");
      expect(await duringBurst(put, { hasFastPath: true, tls: { listener, ca: pem.ca } })).toEqual([QUEUED]);
    }));

  test.each(["POST /raft", "GET /livez"])("%s does not wait", async (line) => {
    const [accepted] = await duringBurst((open) => open.write(request(line)), { hasFastPath: true });
    expect(accepted).toBeLessThan(QUEUED);
  });

  test("a request is dropped if node:http closes its connection while it waits", async () => {
    expect(await duringBurst((open) => open.end(request("PUT /v1/kv/k")))).toEqual([]);
  });
});

describe("the limits of holding", () => {
  function start() {
    const served: HttpRequest[] = [];
    const bursts = new AcceptBursts(async (one) => {
      served.push(one);
      return new Response();
    });
    const send = () => void bursts.handle(new Request("http://a/v1/kv/k"));
    const accept = async (turns: number, turnMs = 1) => {
      for (let turn = 0; turn < turns; turn++) {
        bursts.noteConnection();
        now += turnMs;
        await nextTurn();
      }
    };
    return { served, bursts, send, accept };
  }

  test("a single new connection holds nothing", async () => {
    const { served, send, accept } = start();
    await accept(1);
    send();
    expect(served).toHaveLength(1);
  });

  test("an endless stream of connections does not starve a request", async () => {
    const { served, send, accept } = start();
    await accept(3);
    send();
    await accept(30);
    expect(served).toHaveLength(0);
    await accept(40);
    expect(served).toHaveLength(1);
  });

  test("in a busy program, a request is held for only a few turns", async () => {
    const { served, send, accept } = start();
    await accept(3, 25);
    send();
    await accept(3, 25);
    expect(served).toHaveLength(1);
  });

  test("only a long queue is reported, and only for 2 s", async () => {
    const { bursts, accept } = start();
    await accept(90, 60);
    await nextTurn();
    await accept(90);
    expect(bursts.hasQueue()).toBe(false);
    await accept(20);
    now += 1900;
    await nextTurn();
    expect(bursts.hasQueue()).toBe(true);
    now += 100;
    expect(bursts.hasQueue()).toBe(false);
  });

  test("closing releases held requests, and holds no more", async () => {
    const { served, bursts, send, accept } = start();
    await accept(3);
    send();
    bursts.close();
    await accept(5);
    send();
    expect(served).toHaveLength(2);
  });
});
