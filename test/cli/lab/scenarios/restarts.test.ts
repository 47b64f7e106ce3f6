import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import { Observer } from "../../../../cli/lab/cluster/observer.ts";
import { failureOf } from "../../../../cli/lab/failures/failure.ts";
import { IDS } from "../../../../cli/lab/harness/harness.ts";
import { restart } from "../../../../cli/lab/scenarios/restarts.ts";

test("if a node with no /status route restarts and wins an old term again, the lab reports an unpersisted term", async () => {
  const server = createServer((_, reply) => reply.writeHead(404).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const observer = new Observer(10_000, undefined, true);
  onTestFinished(() => {
    for (const id of IDS) observer.forget(id);
    server.close().closeAllConnections();
  });
  const winFirstTerm = async (candidate: string, voter: string) => {
    for (const route of ["request_vote", "append_entries"]) {
      const answer = observer.recordRpc(candidate, voter, {
        line: `POST /${route} HTTP/1.1`,
        body: '{"term":1}',
      });
      answer({ line: "HTTP/1.1 200 OK", body: '{"term":1,"success":true}' });
    }
  };
  const urlOf = () => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const done = () => Promise.resolve();
  // The two winners vote for each other, so the RPCs show no node that grants two votes.
  const openOnly = () => winFirstTerm("A", "C");
  const cluster = new LabCluster(
    { urlOf, start: done, crash: done, isolate: done, close: done, openOnly },
    observer,
  );
  await cluster.start(IDS);
  await winFirstTerm("C", "A");
  cluster.settledTerm = 1;
  for (const id of IDS) await cluster.crash(id);

  const program = { isOwn: false, isInMemory: false };
  const violation = await restart(cluster, IDS, program).catch((error) => error);
  expect(failureOf(cluster, violation, program)).toMatchObject({
    code: "survives-restart",
    evidence: expect.stringContaining("two leaders in term 1"),
    cause: expect.stringContaining("term lost on restart: A came back up"),
  });
});
