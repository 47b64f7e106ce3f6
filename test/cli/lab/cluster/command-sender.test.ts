import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { CommandSender } from "../../../../cli/lab/cluster/command-sender.ts";

type Reaction = readonly [status: number, body: string] | "closes";

async function serve(react: (path: string, body: Record<string, string>) => Reaction): Promise<string> {
  const server = createServer(async (request, reply) => {
    const reaction = react(request.url!, (await json(request)) as Record<string, string>);
    if (reaction === "closes") request.socket.end();
    else reply.writeHead(reaction[0]).end(reaction[1]);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const OK = [200, '{"ok":true}'] as const;
const AT_UNKNOWN_ROUTES: Reaction[] = [
  [404, ""],
  [501, ""],
  [200, ""],
  [200, "{}"],
  [400, '{"error":"bad"}'],
  [200, '{"error":"unknown"}'],
  "closes",
];

test.each(AT_UNKNOWN_ROUTES.map((one) => [one]))(
  "the lab finds the command route when other routes respond with %j",
  async (elsewhere) => {
    const taken: string[] = [];
    const url = await serve((path, { command }) =>
      path === "/client_cmd" && taken.push(command!) ? OK : elsewhere,
    );
    const sender = new CommandSender();
    expect((await sender.send(url, "SET x=5", 5000)).outcome).toBe("acknowledged");
    expect([sender.route, taken]).toEqual(["/client_cmd", ["SET x=5"]]);
  },
);

test.each(AT_UNKNOWN_ROUTES.map((one) => [one]))(
  "a program that responds to every path with %j is reported as having no command route",
  async (always) => {
    const url = await serve(() => always);
    expect((await new CommandSender().send(url, "SET x=5", 5000)).outcome).toBe("no-route");
  },
);

test.each([
  [[403, '{"error":"Not leader"}']],
  [[400, '{"error":"not the leader"}']],
  [[500, ""]],
  ["closes"],
] as Reaction[][])("the response %j counts as a failed command, not as a missing route", async (reaction) => {
  const url = await serve((path) => (path === "/submit" ? reaction : [404, ""]));
  expect((await new CommandSender().send(url, "SET x=5", 5000)).outcome).toBe("failed");
});

test("if a command route is configured, the lab tries no other route, but still detects the JSON field names", async () => {
  const url = await serve((path, { key, value }) =>
    path !== "/kv" ? [404, ""] : key + value! === "x5" ? OK : [400, ""],
  );
  expect((await new CommandSender("/kv").send(url, "SET x=5", 5000)).outcome).toBe("acknowledged");
  expect((await new CommandSender().send(url, "SET x=5", 5000)).outcome).toBe("no-route");
});

test("the lab's first command request includes the fields key and value", async () => {
  const url = await serve((_, { key, value }) => (key === "x" && value === "5" ? OK : [500, ""]));
  expect((await new CommandSender().send(url, "SET x=5", 5000)).outcome).toBe("acknowledged");
});

test("if a command route rejects every JSON body that the lab tries, the result is `no-route`, not a student's bug", async () => {
  const url = await serve((path) => (path === "/submit" ? [400, '{"error":"op is missing"}'] : [404, ""]));
  expect(await new CommandSender().send(url, "SET x=5", 5000)).toMatchObject({
    outcome: "no-route",
    text: expect.stringMatching(/POST \/submit did not accept the fields.*op is missing/),
  });
});
