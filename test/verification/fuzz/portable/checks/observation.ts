import type { ClusterSample, NodeSample } from "../cluster-sample.ts";
import type { ObserveExpectation } from "../expect/expectation.ts";
import type { Ledger, Line } from "../ledger.ts";
import type { Reply } from "../request.ts";
import { demand, demandEqual } from "./finding.ts";
import { jsonOf } from "./form.ts";

/** Checks for the read-only monitoring routes. */

const EXPOSITION =
  /^(# (HELP (raft_lite|process|nodejs)_[a-z_]+ .+|TYPE (raft_lite|process|nodejs)_[a-z_]+ (counter|gauge|histogram))|(raft_lite|process|nodejs)_[a-z_]+(\{([a-z]+="[\w.+-]+",?)+\})? -?[0-9.]+(e[+-]?[0-9]+)?)$/;

export function checkObservation(
  expected: ObserveExpectation,
  reply: Reply,
  {
    self,
    sample,
    ledger,
  }: { readonly self: NodeSample; readonly sample: ClusterSample; readonly ledger: Ledger },
): void {
  demandEqual(reply.status, 200, "status");
  switch (expected.type) {
    case "leader":
      demand(/^[^"/]+(\/[^"/]+)?$/.test(jsonOf(reply) as string), () => "no address of the leader");
      return;
    case "peers": {
      const peers = jsonOf(reply) as string[];
      demandEqual(new Set(peers).size, sample.nodes.length, "different peers");
      return;
    }
    case "health":
      demandEqual((jsonOf(reply) as { ok: boolean }).ok, true, "ok");
      return;
    case "metrics":
      for (const line of new TextDecoder().decode(reply.bytes).trimEnd().split("\n")) {
        demand(EXPOSITION.test(line), () => `a line of /metrics: ${line}`);
      }
      return;
    case "status":
      checkStatus(reply, expected.limit, self, ledger);
  }
}

interface Status {
  readonly node: string;
  readonly state: string;
  readonly term: number;
  readonly leader: string | null;
  readonly log: readonly { readonly term: number; readonly cmd: string }[];
  readonly commitIndex: number;
  readonly logStart: number;
}

function checkStatus(reply: Reply, limit: number, self: NodeSample, ledger: Ledger): void {
  const { lines, mayBeCompacted } = ledger;
  const status = jsonOf(reply) as Status;
  const { node, state, term, leader, log, logStart, commitIndex } = status;
  const { id } = self;
  demandEqual(
    { node, state, term, leader },
    { node: id, state: self.state, term: self.term, leader: self.leader },
    "head",
  );
  if (mayBeCompacted) demand(log.length <= limit, () => `${log.length} lines shown, of at most ${limit}`);
  else demandEqual(log.length, Math.min(limit, logStart + log.length), "lines shown");
  demand(logStart + log.length <= lines.length, () => `${logStart + log.length} lines of ${lines.length}`);
  demand(commitIndex < lines.length, () => `commitIndex ${commitIndex} of ${lines.length} lines`);
  for (const [position, line] of log.entries()) checkLine(line, lines[logStart + position]!);
}

/** Checks that a log line in /status is exactly as expected. */
export function checkLine(
  found: { readonly term: number; readonly cmd: string },
  { text, isWhole }: Line,
): void {
  demandEqual(Object.keys(found), ["term", "cmd"], "fields of a line of the log");
  const fits = isWhole ? found.cmd === text : found.cmd.startsWith(text);
  demand(fits, () => `log shows ${JSON.stringify(found.cmd)}, wanted ${JSON.stringify(text)}`);
}
