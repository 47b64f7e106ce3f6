import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { Agent, createServer, request } from "node:http";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { Link } from "../../../../cli/lab/harness/link.ts";
import { reservePorts } from "../../../../cli/lab/harness/ports.ts";
import { ownAddresses } from "../../../../ec2-node/options/self.ts";

/** Returns a lab link (a proxy between nodes) to a server whose responses the test sends by hand. */
async function linked() {
  const { ports, release } = await reservePorts(2);
  const server = createServer();
  await once(server.listen(ports[1], "127.0.0.1"), "listening");
  const seen: string[] = [];
  const link = new Link(ports[0]!, ports[1]!, {
    connected: () => undefined,
    recordRpc: (asked) => (reply) => seen.push(`${asked.body} ${reply?.body}`),
  });
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    agent.destroy();
    server.close().closeAllConnections();
    await link.set("refusing");
    release();
  });
  const rpc = (body: string) =>
    new Promise<string>((resolve) => {
      request({ host: "127.0.0.1", port: link.port, method: "POST", agent }, (reply) => resolve(text(reply)))
        .on("error", (error: NodeJS.ErrnoException) => resolve(error.code!))
        .end(body);
    });
  const arrival = async () => (await once(server, "request"))[1] as ServerResponse;
  const isClosed = () => expect.poll(() => Object.keys(agent.freeSockets)).toEqual([]);
  return { link, seen, rpc, arrival, isClosed };
}

test("the lab's proxy between two nodes refuses connections before it is opened and after it is cut", async () => {
  const { link, rpc, arrival, isClosed } = await linked();
  expect(await rpc("early")).toBe("ECONNREFUSED");
  await link.set("open");
  const calling = rpc("one");
  (await arrival()).end("yes");
  expect(await calling).toBe("yes");
  await link.set("refusing");
  await isClosed();
  expect(await rpc("late")).toBe("ECONNREFUSED");
});

test("cutting a link waits until the reply to the RPC in flight is complete", async () => {
  const { link, seen, rpc, arrival, isClosed } = await linked();
  await link.set("open");
  const calling = rpc("one");
  const reply = await arrival();
  const cutting = link.set("refusing");
  reply.write("y");
  expect(await rpc("two")).toBe("ECONNREFUSED");
  reply.end("es");
  expect(await calling).toBe("yes");
  await cutting;
  await isClosed();
  expect(seen).toEqual(["one yes"]);
});

test("`closeAfterReply` delivers one reply and blocks further RPCs", async () => {
  const { link, rpc, arrival, isClosed } = await linked();
  await link.set("open");
  let replies = 0;
  link.closeAfterReply(() => replies++);
  const calling = rpc("vote?");
  (await arrival()).end("yes");
  expect(await calling).toBe("yes");
  await isClosed();
  expect([await rpc("heartbeat"), replies]).toEqual(["ECONNREFUSED", 1]);
});

test("a lab link in the `silent` state leaves connections hanging until the link is opened", async () => {
  const { link, seen } = await linked();
  await link.set("silent");
  const socket = connect(link.port, "127.0.0.1")
    .on("error", () => undefined)
    .resume();
  await once(socket, "connect");
  await new Promise((resolve) => socket.write("POST / HTTP/1.1\r\n\r\n", resolve));
  await new Promise((resolve) => setImmediate(resolve));
  const closed = new Promise((resolve) => socket.on("close", resolve));
  await link.set("open");
  await closed;
  expect([socket.bytesRead, seen]).toEqual([0, []]);
});

test("a `rejecting` link resets connections until it is opened", async () => {
  const { link, seen, rpc, arrival } = await linked();
  await link.set("rejecting");
  expect(await rpc("early")).toBe("ECONNRESET");
  await link.set("open");
  const calling = rpc("one");
  (await arrival()).end("yes");
  expect([await calling, seen]).toEqual(["yes", ["one yes"]]);
});

test("a `rejecting` link resets a caller that sends nothing", { tags: "long" }, async () => {
  const { link } = await linked();
  await link.set("rejecting");
  await expect(text(connect(link.port, "127.0.0.1"))).rejects.toMatchObject({ code: "ECONNRESET" });
});

test.skipIf(!ownAddresses().includes("::1"))("a `rejecting` link also listens on ::1", async () => {
  const { link } = await linked();
  await link.set("rejecting");
  const socket = connect(link.port, "::1");
  socket.write("hello");
  await expect(text(socket)).rejects.toMatchObject({ code: "ECONNRESET" });
});
