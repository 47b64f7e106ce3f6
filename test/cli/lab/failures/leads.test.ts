import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import { Observer } from "../../../../cli/lab/cluster/observer.ts";
import type { RuleName } from "../../../../cli/lab/evidence/rules.ts";
import { LabViolation } from "../../../../cli/lab/evidence/rules.ts";
import { failureOf } from "../../../../cli/lab/failures/failure.ts";
import { IDS, WAYS } from "../../../../cli/lab/harness/harness.ts";

/** Returns a fake cluster whose RPCs, log lines and clock the test controls. */
function staged(url = "") {
  const done = () => Promise.resolve();
  const observer = new Observer(12_000);
  const clock = vi.spyOn(observer.journal, "now", "get").mockReturnValue(0);
  const cluster = new LabCluster(
    { urlOf: () => url, start: done, crash: done, isolate: done, close: done },
    observer,
  );
  return {
    cluster,
    at: (ms: number) => clock.mockReturnValue(ms),
    print(text: string) {
      for (const line of text.split("\n")) observer.printed("B", line);
    },
    refuse(from: string, to: string, term: number, voterTerm = term) {
      observer.journal.change(from, { state: "Candidate", term });
      const onReply = observer.recordRpc(from, to, { line: "POST /vote HTTP/1.1", body: `{"term":${term}}` });
      onReply({ line: "HTTP/1.1 200 OK", body: `{"term":${voterTerm},"granted":false}` });
    },
    lead: (rule: RuleName = "elects-leader", evidence = "no leader") =>
      failureOf(cluster, new LabViolation(rule, evidence), { isOwn: false, isInMemory: true }),
  };
}

const TRACEBACK = 'Traceback (most recent call last):\n  File "node.py", line 9\n';
const THREAD = `Exception in thread Thread-1 (tick):\n${TRACEBACK}`;

test.each([
  ["KeyError: 'term'", THREAD, true],
  ["_queue.Empty", THREAD, true],
  ["URLError: refused", `${THREAD}OSError: 111\nDuring handling of the above exception:\n${TRACEBACK}`, true],
  ["TypeError: peers.map is not a function", "", false],
  ["[B] error in the timer: 'votes'", "", false],
])(
  "the lab's diagnosis quotes a node's error line (%s), even if many log lines follow it",
  (error, before, hasEndedThread) => {
    const { print, lead } = staged();
    print(`${before}${error}${"\nError calling A: connection refused".repeat(50)}`);
    expect(lead().cause).toBe(`At 0.0 s B printed: ${error}`);
    expect(lead().hint.includes("killed a thread on B")).toBe(hasEndedThread);
    expect(lead("answers", `B exited: ${error}`).cause).toBeNull();
  },
);

test("the lab's diagnosis ignores errors logged before a restart, broken-pipe errors and logged JSON error replies", () => {
  const { cluster, at, print, lead } = staged();
  print("KeyError: 'term'");
  at(1000);
  for (const id of IDS) cluster.observer.traffic.started(id);
  print(
    `Exception occurred during processing of request\n${TRACEBACK}BrokenPipeError: 32\n{"error":"Not leader"}`,
  );
  expect(lead().cause).toBeNull();
});

test.each([
  [[1], 12_000, /must start a new election/],
  [[1, 2, 3], 0, /must choose a new random timeout/],
])("split votes in the terms %j give a hint about the election timer", (terms, laterMs, hint) => {
  const { at, refuse, lead } = staged();
  for (const term of terms) for (const [from, to] of WAYS) refuse(from, to, term);
  at(laterMs);
  expect(lead().hint).toMatch(hint);
});

test.each([
  [0, /must clear votedFor/],
  [5, /right to reject the requests/],
])(
  "if a follower %i terms ahead of the candidate keeps denying votes, the student's hint matches %s",
  (ahead, hint) => {
    const { refuse, lead } = staged();
    for (let term = 1; term < 9; term++) refuse("A", "B", term, term + ahead);
    expect(lead().hint).toMatch(hint);
  },
);

test.each(["/command", "/no-such-route"])(
  "if the lab crashes a node by probing POST %s, the diagnosis names that request",
  async (fatal) => {
    const server = createServer((request, reply) => {
      if (request.url === fatal) server.close().closeAllConnections();
      else reply.writeHead(500).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    const { cluster, lead } = staged(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect((await cluster.send("A", "SET x=5")).body).toContain("SET x=5");
    expect(lead("answers").cause).toContain(`had to guess the command format, and sent POST ${fatal} {`);
    cluster.findings.hasJudgedWrite = true;
    expect(lead("answers").cause).toBeNull();
  },
);
