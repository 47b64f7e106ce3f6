import type { Status } from "../evidence/status.ts";
import { logEnd } from "../evidence/status.ts";
import { need } from "./check.ts";
import type { NodeCall } from "./played-peer.ts";
import { ALL } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";

/** Returns the length of the log of a follower in `term`, and adds the proof to the shown exchanges. */
export type LogMeter = (term: number) => Promise<number>;

/** A follower in `term` has `length` entries. It received the last two between the statuses `before` and `after`. */
interface KnownLog {
  readonly term: number;
  readonly length: number;
  readonly before: Status | null;
  readonly after: Status | null;
  readonly votesShowLog: boolean;
  readonly sendsWholeLog: boolean;
  readonly hasNoOp: boolean;
}

function lengthIn(status: Status | null): number {
  return status?.log ? logEnd(status) : (status?.logLength ?? Number.NaN);
}

/** Returns the first way to measure the node's log that gets a known log right: /status, RequestVote or AppendEntries. */
export async function findMeter(node: SoloNode, known: KnownLog): Promise<LogMeter> {
  const hidden = known.length - lengthIn(known.after);
  const fromStatus: LogMeter = async (term) => {
    const status = await node.status();
    need(status, "A did not respond to GET /status");
    node.shown.push(status);
    const length = lengthIn(status) + hidden;
    // /status may lag behind the node, so RequestVote has the last word on a lost entry.
    return length < node.B.log.length && known.votesShowLog ? await fromVote(term) : length;
  };
  const fromVote: LogMeter = async (term) => {
    const candidacy = await node.callAbove("vote", term);
    node.shown.push(candidacy);
    return node.samples.position(candidacy, "lastLogIndex");
  };
  const fromAppend: LogMeter = async (term) => {
    const { C } = node;
    C.gets = ALL;
    const reachesEnd = ({ to, rpc }: NodeCall): boolean =>
      to === C &&
      rpc.type === "append" &&
      rpc.term! > term &&
      (known.sendsWholeLog || (rpc.entries.at(-1)?.term ?? rpc.term) === rpc.term);
    const call = await node.until("A did not become leader", () => node.calls.find(reachesEnd));
    node.shown.push(call);
    return C.before(call) + call.rpc.entries.length - Number(known.hasNoOp);
  };
  if (lengthIn(known.after) === lengthIn(known.before) + 2) return fromStatus;
  if (known.votesShowLog) return fromVote;
  need(
    (await fromAppend(known.term)) === known.length,
    "no log in /status, lastLogIndex in RequestVote or prevLogIndex in AppendEntries shows the entries that A has acknowledged",
  );
  return fromAppend;
}
