import { expect, test } from "vitest";
import type { StartOptions } from "../../../../cli/start/start-options.ts";
import { holdPorts } from "../../../../cli/start/stopped-ports.ts";
import { noLeaderError, unavailableError } from "../../../../shared/replica/refusals.ts";
import { FACES, fakeNode } from "../support.ts";
import { Caller } from "./support.ts";

const GO = { "user-agent": "Go-http-client/1.1" };
const STATUSES = [
  ["Patroni/3.0.2 Python/3.11.2 Linux", 500],
  ["Go-http-client/1.1", 500],
  ["Go-http-client/2.0", 500],
  ["curl/8.5.0", 503],
  ["Prometheus/2.42.0", 503],
  ["probe Go-http-client/1.1", 503],
] as const;

test("an isolated leader renews no session, and gives each Consul client the status that makes it retry", async () => {
  const { world } = await Caller.open();
  const api = new Caller(world, world.leader);
  const renew = `session/renew/${await api.session({ TTL: "10s" })}?timeout=1s`;
  world.isolate(api.machine);
  const text = expect.stringMatching(/^No cluster leader/);
  expect(await api.put(renew)).toMatchObject({ status: 503, text });
  for (const [agent, status] of STATUSES) {
    api.headers = { "user-agent": agent };
    expect(await api.put(renew), agent).toMatchObject({ status, text });
  }
});

test.for(FACES)(
  "a read without a leader gives each Consul client the status that makes it retry: %s",
  async ([, open], { onTestFinished }) => {
    const face = await open(
      fakeNode({ read: () => Promise.reject(noLeaderError("no leader", "none", null)) }),
    );
    onTestFinished(() => face.close());
    for (const path of ["/v1/kv/a", "/v1/kv/a?recurse=1"]) {
      expect((await face.call("GET", path)).status).toBe(503);
      for (const [agent, status] of STATUSES)
        expect((await face.call("GET", path, null, { "user-agent": agent })).status, agent).toBe(status);
    }
  },
);

test("a request to a stopped node gets the HTTP status on which that kind of Consul client retries", async ({
  onTestFinished,
}) => {
  const nodes = [{ id: "A", port: 0, url: "http://127.0.0.1:1", args: [] }];
  const options = { host: "127.0.0.1", nodes, pages: {} } as unknown as StartOptions;
  const [server] = await holdPorts(options, options.nodes, () => Promise.reject(new Error("not asked")));
  onTestFinished(() => server!.close(0));
  for (const [agent, status] of STATUSES) {
    const reply = await fetch(`${server!.url}/v1/kv/a`, { headers: { "user-agent": agent } });
    expect(await reply.json(), agent).toMatchObject({ status, code: "stopped", outcome: "none" });
    expect(reply.status).toBe(status);
  }
});

test("a write's 500 response states whether the write may have been executed", async () => {
  const { world } = await Caller.open();
  const api = new Caller(world, world.leader);
  api.headers = GO;
  const set = { Verb: "set", Key: "a" };
  world.isolate(api.machine);
  expect(await api.txn(set)).toMatchObject({
    status: 500,
    headers: { "raft-outcome": "unknown" },
    text: expect.stringContaining("may have been carried out"),
  });
  expect(await api.txn(set)).toMatchObject({
    status: 500,
    headers: { "raft-outcome": "none" },
    text: expect.stringContaining("was not carried out"),
  });
  expect(await api.put("kv/a")).toMatchObject({ status: 500, body: { status: 500, outcome: "none" } });
});

test.for([
  ["none", "node A is stopping"],
  ["unknown", "node A is stopping; the write may have been carried out"],
] as const)(
  "the error text of a stopping node states the outcome %s",
  async ([outcome, text], { onTestFinished }) => {
    const execute = () => Promise.reject(unavailableError("stopping", "A", outcome));
    const face = await FACES[0]![1](fakeNode({ execute }));
    onTestFinished(() => face.close());
    expect(await face.call("PUT", "/v1/kv/a?acquire=x", "", GO)).toMatchObject({ status: 500, text });
  },
);
