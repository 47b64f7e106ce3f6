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

const ROUTES = [
  ...["/command", "/client", "/client_command", "/submit", "/client_cmd", "/cmd", "/client_request"],
  ...[
    "/submit_command",
    "/client-command",
    "/clientCommand",
    "/client/command",
    "/propose",
    "/execute",
    "/set",
  ],
];
/** All names first: a program that reads only another one may append an empty command without complaint. */
const FIELDS = [
  ["cmd", "command", "key", "value"],
  ["cmd", "command"],
  ["cmd"],
  ["command"],
  ["key", "value"],
];
const UNKNOWN_ROUTE = "/no-such-route";
const NO_ROUTE = [404, 405, 501];
const OTHER_FIELDS = [400, 422];
const NOT_YET = /append|accept|receiv|pending|queued|uncommitted|replicating|submitted|proposed/i;

type ReplyOrReason = JsonReply | string;

/** Sends commands, by the route and the fields that the program turns out to take. */
export class CommandSender {
  /** null: no command was taken yet. */
  route: string | null = null;
  /** Why no command can be sent. null: that is not known. */
  obstacle: string | null = null;
  readonly #routes: readonly string[];
  #fields = FIELDS;
  /** The program's reaction to a route that it cannot have. */
  #toUnknownRoute: string | undefined;

  constructor(route?: string) {
    this.#routes = route === undefined ? ROUTES : [route];
  }

  /** Never rejects. */
  async send(url: string, command: string, timeoutMs: number, query = ""): Promise<CommandAnswer> {
    const [, key, value] = command.split(/[ =]/);
    const values: Record<string, unknown> = { cmd: command, command, key, value };
    let obstacle = `it found no route for commands among POST ${this.#routes.join(", ")}`;
    for (const route of this.route === null ? this.#routes : [this.route]) {
      for (const fields of this.#fields) {
        const body = Object.fromEntries(fields.map((field) => [field, values[field]]));
        const reply = await replyOrReason(url + route + query, { body, timeoutMs });
        const answer: CommandAnswer =
          typeof reply === "string" ? { outcome: "failed", text: reply } : readAnswer(reply);
        if (this.route !== null) return answer;
        if (await this.#isAbsent(url, route, reply, answer, timeoutMs)) break;
        if (answer.outcome !== "failed") [this.route, this.#fields] = [route, [fields]];
        const wantsOtherFields = typeof reply !== "string" && OTHER_FIELDS.includes(reply.status);
        if (!wantsOtherFields || /leader/i.test(answer.text)) return answer;
        obstacle = `POST ${route} took none of the fields "cmd", "command", and "key" with "value" (${answer.text})`;
      }
    }
    this.obstacle = obstacle;
    return { outcome: "no-route", text: obstacle };
  }

  /** Programs on http.server often close the connection at an unknown route, or answer 200. */
  async #isAbsent(
    url: string,
    route: string,
    reply: ReplyOrReason,
    answer: CommandAnswer,
    timeoutMs: number,
  ): Promise<boolean> {
    if (typeof reply !== "string") {
      if (/leader/i.test(answer.text)) return false;
      if (NO_ROUTE.includes(reply.status)) return true;
      if (answer.outcome !== "failed" && Object.keys(members(reply.body)).length > 0) return false;
    }
    const reaction = (given: ReplyOrReason, to: string) => JSON.stringify(given).replaceAll(to, "");
    this.#toUnknownRoute ??= reaction(
      await replyOrReason(url + UNKNOWN_ROUTE, { body: {}, timeoutMs }),
      UNKNOWN_ROUTE,
    );
    // A node that hangs, or has ended, treats all routes alike too.
    const isSilent = typeof reply === "string" && !/hang up|reset/i.test(reply);
    return !isSilent && reaction(reply, route) === this.#toUnknownRoute;
  }
}

/** @internal for tests */
export function readAnswer({ status, body }: JsonReply): CommandAnswer {
  const fields = members(body);
  const text = `HTTP ${status} ${shortened(JSON.stringify(body) ?? "", 160)}`.trim();
  const words = [body, fields.status, fields.result, fields.message, fields.msg]
    .filter((one) => typeof one === "string")
    .join();
  const isEarly = status === 202 || NOT_YET.test(words);
  const refusal = isEarly ? words.replace(/not[ _-](yet[ _-])?committed/i, "") : words;
  const saysNo =
    fields.ok === false ||
    fields.success === false ||
    fields.error ||
    /error|fail|time.?out|redirect|reject|unavailable|\bnot?[ _-]/i.test(refusal);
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
