import { RaftLiteError } from "../errors.ts";
import { problemReply } from "../peers/problem-reply.ts";
import type { ExchangeReply, Introduction } from "../peers/wire/exchange.ts";
import { decodeMessage } from "../peers/wire/message-forms.ts";
import { protocolVersion } from "../peers/wire/wire.ts";
import { KNOWN_CLUSTER_VERSION } from "../raft/cluster-version.ts";
import type { Message, NodeId } from "../raft/types.ts";
import { RELEASE } from "../release.ts";
import type { MessageFields } from "../replica/codec/fields.ts";
import { badMessage, parseObject } from "../replica/codec/fields.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";

/**
 * Handles the routes that accept a single message of the Raft paper, for curl and for teaching. The sender is the candidate
 * or leader named in the message. The message includes a cluster id, and other clusters reject it.
 */
export interface SingleMessageContext {
  readonly introduction: Introduction;
  readonly directory: PeerDirectory;
  readonly term: () => number;
  readonly deliver: <Reply>(
    message: NodeMessage,
    answer: (messages: readonly NodeMessage[]) => Reply,
  ) => Promise<Reply>;
}

const SENDER_FIELDS = {
  RequestVote: "candidateId",
  AppendEntries: "leaderId",
  TimeoutNow: "leaderId",
} as const;

export async function answerSingle(
  type: SingleMessageType,
  body: string,
  context: SingleMessageContext,
): Promise<ExchangeReply> {
  try {
    const fields = parseObject(body);
    const sender = readSender(type, fields, context);
    const message = decodeMessage(fields.with("type", type), sender.id, context.introduction.id) as Message;
    const refusal = context.directory.refusalOf(sender, null);
    if (refusal) throw new RaftLiteError(refusal.code, refusal.message, { status: 403 });
    const { clusterId, id, storeId } = context.introduction;
    const reply = (peer: NodeId | null, answer: object = { term: context.term(), ...rejection(type) }) => {
      return { status: 200, body: JSON.stringify({ clusterId, id, storeId, ...answer }), peer };
    };
    // Reject the message unless this node is in a cluster and accepts the sender. Before it has a cluster id to compare, a
    // node trusts only peers that it knows from its log or has contacted itself, and any client can send a message on this
    // route.
    if (context.directory.clusterId === null || !context.directory.acceptsMessagesOf(sender))
      return reply(null);
    return await context.deliver(message, ([answer]) => {
      if (!answer) return reply(sender.id);
      const { from: _from, to: _to, type: _type, ...rest } = answer;
      return reply(sender.id, rest);
    });
  } catch (error) {
    return problemReply(error);
  }
}

function readSender(
  type: SingleMessageType,
  fields: MessageFields,
  { introduction, directory }: SingleMessageContext,
): Introduction {
  if (!fields.has("clusterId")) {
    throw badMessage(
      'field "clusterId" is missing: send the cluster ID, or null if the sender has no cluster yet',
    );
  }
  const id = fields.name(SENDER_FIELDS[type]);
  if (id === introduction.id) throw badMessage(`the message's sender, ${id}, is this node itself`);
  return {
    version: fields.countOr("version", protocolVersion),
    // If the message names no cluster version, assume that the sender supports the newest. That is safe because only
    // hand-written messages use these routes, so the sender is never a node of an older release.
    level: fields.countOr("level", KNOWN_CLUSTER_VERSION),
    release: RELEASE,
    clusterId: fields.nameOrNull("clusterId"),
    id,
    // A client that knows the cluster id may omit the sender's store id.
    storeId: fields.has("storeId") ? fields.name("storeId") : (directory.known.storeIdOf(id) ?? ""),
    ...(fields.has("size") && { size: fields.count("size") }),
  };
}

function rejection(type: SingleMessageType): Record<string, unknown> {
  if (type === "RequestVote") return { voteGranted: false };
  return type === "AppendEntries" ? { success: false } : {};
}

/** The RPCs of the Raft paper that have their own HTTP route, with one message per request. */
export type SingleMessageType = "RequestVote" | "AppendEntries" | "TimeoutNow";
