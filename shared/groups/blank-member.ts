import { RaftLiteError } from "../errors.ts";
import type { NodeApi } from "../node/api.ts";
import { isRefusal, refusalError } from "../protocol/refusal.ts";
import { SILENCE_MS } from "./defaults.ts";
import type { GroupHost } from "./host.ts";
import type { CommandRequest, MemberAnswer } from "./member-rpc.ts";
import { errorAnswer } from "./member-rpc.ts";

/**
 * A group's member that may still be *blank*, which means that it has no tables. Any write creates the tables, and they are
 * never removed. A read can avoid creating them: if two of the three members are blank, no majority has ever stored an
 * entry, so the group is empty.
 */
export interface BootstrappingMember {
  readonly isBlank: boolean;
  /** Writes the tables and the group's first entry, unless they exist. */
  bootstrap(): Promise<void>;
  /**
   * Asks each reachable member whether it is blank (has no tables). A result of null means that the member is stopped or cut
   * off.
   */
  askOthers(): Promise<boolean | null>[];
  /** Returns the member's Raft node. Rejects if the node is not running. */
  node(): Promise<Pick<NodeApi, "execute">>;
}

/** Returns whether the group was empty when a read arrived. If it returns false, this member's tables exist afterwards. */
export async function isGroupEmpty(member: BootstrappingMember, host: GroupHost): Promise<boolean> {
  if (!member.isBlank) return false;
  if (await isAnotherBlank(member, host)) return true;
  await member.bootstrap();
  return false;
}

/**
 * Asks the other members whether they are blank (have no tables), and returns the first answer. Throws `no-leader` if no
 * member responds.
 */
async function isAnotherBlank(member: BootstrappingMember, host: GroupHost): Promise<boolean> {
  const answers = member.askOthers().map(async (asked) => (await asked) ?? Promise.reject(noAnswerError()));
  const answer = await host.withTimeout(
    SILENCE_MS,
    Promise.any(answers).catch(() => undefined),
  );
  if (answer === undefined) throw noAnswerError();
  return answer;
}

function noAnswerError(): RaftLiteError {
  const message =
    "this member has no data, and cannot check whether the group has any: neither peer responded";
  return new RaftLiteError("no-leader", message, { status: 503, details: { outcome: "none" } });
}

/**
 * Executes a write through the log, and resolves with its result. Rejects if there is no result.
 * There is no shortcut for deleting a group that is already empty. The deletion's idempotency key must be in the log, or a
 * delayed duplicate of the request would erase later writes.
 */
export async function executeCall(
  member: BootstrappingMember,
  { command, call }: CommandRequest,
  timeoutMs: number,
  forward = true,
): Promise<MemberAnswer> {
  await member.bootstrap();
  const node = await member.node();
  const options = { timeoutMs, forward, call };
  const { result, time } = await node.execute(command.schema, command.bytes, options);
  return { ...(isRefusal(result) ? errorAnswer(refusalError(result)) : { value: result }), time };
}
