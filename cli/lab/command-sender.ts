import { members } from "../../shared/json.ts";
import type { JsonReply } from "../support/http-json.ts";
import { replyOrReason } from "../support/http-json.ts";
import { shortened } from "./words.ts";

export interface CommandAnswer {
  /** `taken`: the node says that it has the command, and not that it is committed. */
  readonly outcome: "acknowledged" | "taken" | "failed" | "no-route";
  /** For people. */
  readonly text: string;
  readonly result?: unknown;
}

/** Both names first: a program that reads only the other one may append an empty command without complaint. */
const DIALECTS = ["/command", "/client", "/client_command"].flatMap((path) =>
  [["cmd", "command"], ["cmd"], ["command"]].map((fields) => ({ path, fields })),
);
const NO_ROUTE = [404, 405, 501];
const OTHER_FIELDS = [400, 422];
const NOT_YET = /append|accept|receiv|pending|queued|uncommitted|replicating|submitted|proposed/i;

/** Sends commands, by the route and the field that the program turns out to take. */
export class CommandSender {
  #dialects = DIALECTS;

  /** Never rejects. */
  async send(url: string, command: string, timeoutMs: number, query = ""): Promise<CommandAnswer> {
    let refusal: CommandAnswer = {
      outcome: "no-route",
      text: "it has none of POST /command, /client and /client_command",
    };
    for (const dialect of this.#dialects) {
      const body = Object.fromEntries(dialect.fields.map((field) => [field, command]));
      const reply = await replyOrReason(url + dialect.path + query, { body, timeoutMs });
      if (typeof reply === "string") return { outcome: "failed", text: reply };
      if (NO_ROUTE.includes(reply.status) && this.#dialects === DIALECTS) continue;
      const answer = readAnswer(reply);
      if (answer.outcome !== "failed") this.#dialects = [dialect];
      if (!OTHER_FIELDS.includes(reply.status)) return answer;
      refusal = answer;
    }
    return refusal;
  }
}

/** @internal for tests */
export function readAnswer({ status, body }: JsonReply): CommandAnswer {
  const fields = members(body);
  const text = `HTTP ${status} ${shortened(JSON.stringify(body) ?? "", 160)}`.trim();
  const words = [body, fields.status, fields.result, fields.message, fields.msg]
    .filter((one) => typeof one === "string")
    .join();
  const saysNo =
    fields.ok === false ||
    fields.success === false ||
    fields.error ||
    /error|fail|time.?out|redirect|reject|unavailable|\bnot?[ _-]/i.test(words);
  if (status >= 300 || saysNo) return { outcome: "failed", text };
  // The lab cannot read an answer that is not JSON, so such an answer does not count as a commit.
  const isOnlyTaken =
    status === 202 ||
    body === undefined ||
    fields.committed === false ||
    NOT_YET.test([words, ...Object.keys(fields).filter((name) => fields[name] === true)].join());
  return {
    outcome: isOnlyTaken && fields.committed !== true ? "taken" : "acknowledged",
    text,
    result: fields.result,
  };
}
