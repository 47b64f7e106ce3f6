import { fieldsOf, parseJson } from "../../../../shared/util/json.ts";
import type { LabEntry } from "../entry.ts";
import { hasCommandText, readEntry, whole } from "../entry.ts";
import { fieldReader } from "../status.ts";
import type { HttpMessage } from "./http-reader.ts";

/**
 * An RPC between two nodes, with the fields of the paper's Figure 2. Indexes use the program's numbering. A missing field is
 * null.
 */
export interface RpcRequest {
  readonly type: "vote" | "pre-vote" | "append" | "other";
  /** The route for display, such as `POST /append_entries`. */
  readonly route: string;
  readonly isJson: boolean;
  readonly term: number | null;
  readonly entries: readonly LabEntry[];
  readonly prevLogIndex: number | null;
  readonly prevLogTerm: number | null;
  readonly leaderCommit: number | null;
  readonly lastLogIndex: number | null;
  readonly lastLogTerm: number | null;
}

export interface RpcReply {
  readonly term: number | null;
  /** `voteGranted` or `success`. null if the lab cannot tell which field is the answer. */
  readonly isYes: boolean | null;
}

/** The names that programs give the fields of a request, in lower case and without underscores. */
export const FIELD_NAMES = {
  term: ["term", "currentterm", "leaderterm", "candidateterm"],
  entries: ["entries", "log", "logs", "logentries", "newentries", "suffix", "entry", "command", "cmd"],
  prevLogIndex: ["prevlogindex", "previndex", "prevlogidx", "previdx"],
  prevLogTerm: ["prevlogterm", "prevterm"],
  leaderCommit: ["leadercommit", "leadercommitindex", "commitindex", "commit"],
  lastLogIndex: ["lastlogindex", "lastindex", "lastlogidx"],
  lastLogTerm: ["lastlogterm", "lastterm"],
};

const ENVELOPES = ["data", "args", "params", "payload", "result"];
const VOTE_FIELDS = ["votegranted", "granted", "grant", "vote"];
const SUCCESS_FIELDS = ["success", "accepted", "ack", "ok"];
const DENIAL = /^(false|no)$|deny|denied|reject|refus|declin|not.?grant/i;

/** Parses an RPC, accepting the various names that students use for routes and fields. */
export function readRpc({ line, body }: HttpMessage): RpcRequest {
  const json = parseJson(body);
  const field = fieldReader(flattened(json));
  const number = (names: string[]) => whole(names.map(field).find((value) => value !== undefined));
  const route = line.replace(/(\?.*)? HTTP\S+$/, "");
  const term = number(FIELD_NAMES.term);
  return {
    type: term === null ? "other" : typeOf(route, field),
    route,
    isJson: json !== undefined,
    term,
    entries: entriesIn(flattened(json)),
    prevLogIndex: number(FIELD_NAMES.prevLogIndex),
    prevLogTerm: number(FIELD_NAMES.prevLogTerm),
    leaderCommit: number(FIELD_NAMES.leaderCommit),
    lastLogIndex: number(FIELD_NAMES.lastLogIndex),
    lastLogTerm: number(FIELD_NAMES.lastLogTerm),
  };
}

export function readReply({ line, body }: HttpMessage, type?: RpcRequest["type"]): RpcReply {
  const json = parseJson(body);
  const field = fieldReader(flattened(json));
  return {
    term: whole(field("term") ?? field("currentterm")),
    isYes: /^\S+ 2/.test(line) ? answerIn(json, type) : false,
  };
}

function answerIn(json: unknown, type?: RpcRequest["type"]): boolean | null {
  const all = flattened(json);
  const field = fieldReader(all);
  const isFlag = (value: unknown): value is boolean => typeof value === "boolean";
  const vote = VOTE_FIELDS.map(field).find(isFlag);
  if (vote !== undefined) return vote;
  const name = SUCCESS_FIELDS.find((one) => isFlag(field(one)));
  const flags = [json, ...Object.values(all)].filter(isFlag);
  if (name === undefined) return flags.length === 1 ? flags[0]! : null;
  // This is the paper's name for the answer, so another flag, such as `"conflict":false`, casts no doubt on it.
  if (type === "append" && name === "success") return field(name) === true;
  if (field(name) === false || field("voted") === false) return false;
  // `"ok":true` may only mean that the request was handled, while another field has the answer.
  const isInDoubt = Object.entries(all).some(
    ([key, value]) =>
      !/pre_?vote/i.test(key) &&
      (DENIAL.test(String(value)) || (name === "ok" && value !== true && /vot(?!er)|grant/i.test(key))),
  );
  return isInDoubt ? null : true;
}

function flattened(json: unknown): Record<string, unknown> {
  const outer = fieldsOf(json);
  return Object.assign({}, ...ENVELOPES.map((name) => fieldsOf(outer[name])), outer);
}

/** Classifies an RPC. Doubtful cases are `other`, because a wrong type would produce false evidence. */
function typeOf(route: string, field: (name: string) => unknown): RpcRequest["type"] {
  const has = (...names: string[]) => names.some((name) => field(name) !== undefined);
  const named = ["type", "rpc", "method", "action"].map(field).filter((one) => typeof one === "string");
  const name = [route, ...named].join(" ");
  // Some programs send a response as a separate HTTP request, such as POST /vote_reply. Do not mistake that for a
  // RequestVote or AppendEntries.
  if (/reply|response|result|ack\b/i.test(name) || has("success", "votegranted", "granted")) return "other";
  if (/pre.?vote/i.test(name) || field("prevote") === true) return "pre-vote";
  if (/vote/i.test(name) || has("candidateid", "candidate")) return "vote";
  const isAppend = /append|beat|replicat/i.test(name) || has("entries", "leadercommit", "prevlogindex");
  return isAppend ? "append" : "other";
}

/** Extracts an RPC's entries. An entry without a command is a leader's no-op. */
function entriesIn(fields: Record<string, unknown>): LabEntry[] {
  const named = FIELD_NAMES.entries.map(fieldReader(fields)).filter((value) => value !== undefined);
  const found =
    named.length === 0
      ? Object.values(fields).find(isEntryList)
      : named.find((value) => value !== null && value !== "");
  if (found === undefined) return [];
  return (Array.isArray(found) ? found : [found]).map(readEntry);
}

/** Recognizes entries under a name of the program's own. */
function isEntryList(value: unknown): boolean {
  return (
    Array.isArray(value) && value.map(readEntry).some((entry) => entry.term !== null || hasCommandText(entry))
  );
}
