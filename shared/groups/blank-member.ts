import { RaftLiteError } from "../errors.ts";
import type { NodeApi } from "../node/api.ts";
import { isRefusal, refusalError } from "../protocol/refusal.ts";
import { SILENCE_MS } from "./defaults.ts";
import type { GroupHost } from "./host.ts";
import type { CommandRequest, MemberAnswer } from "./member-rpc.ts";
import { errorAnswer } from "./member-rpc.ts";

/**
 * A member without tables is *blank*, and never becomes blank again. Every write makes it write its tables. A read does not:
 * if one other member is blank too, no majority has ever committed anything.
 */
export interface FoundingMember {
  readonly isBlank: boolean;
  /** Writes the tables and the group's first entry, unless they exist. */
  found(): Promise<void>;
  /** Asks each member within reach whether it is blank. null: that member is stopped or cut off. */
  askOthers(): Promise<boolean | null>[];
  /** Rejects if the node does not run. */
  node(): Promise<Pick<NodeApi, "execute">>;
}

/** For a read: whether the group was empty when the read came. Otherwise the member has its tables afterwards. */
export async function isGroupEmpty(member: FoundingMember, host: GroupHost): Promise<boolean> {
  if (!member.isBlank) return false;
  if (await isAnotherBlank(member, host)) return true;
  await member.found();
  return false;
}

/** The first answer decides. Throws `no-leader` if there is none. */
async function isAnotherBlank(member: FoundingMember, host: GroupHost): Promise<boolean> {
  const answers = member.askOthers().map(async (asked) => (await asked) ?? Promise.reject(noAnswerError()));
  const answer = await host.withTimeout(
    SILENCE_MS,
    Promise.any(answers).catch(() => undefined),
  );
  if (answer === undefined) throw noAnswerError();
  return answer;
}

function noAnswerError(): RaftLiteError {
  const message = "this member has no data, and neither of the others answers whether the group has any";
  return new RaftLiteError("no-leader", message, { status: 503, details: { outcome: "none" } });
}

/**
 * Resolves with the log's answer to a call, and rejects if there is none. Even the deletion of an empty group takes an entry,
 * because only its id in the log keeps a late attempt from erasing later writes.
 */
export async function executeCall(
  member: FoundingMember,
  { command, call }: CommandRequest,
  timeoutMs: number,
): Promise<MemberAnswer> {
  await member.found();
  const node = await member.node();
  const options = { timeoutMs, forward: true, call };
  const { result, time } = await node.execute(command.schema, command.bytes, options);
  return { ...(isRefusal(result) ? errorAnswer(refusalError(result)) : { value: result }), time };
}
