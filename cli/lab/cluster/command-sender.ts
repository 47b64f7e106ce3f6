import { fieldsOf } from "../../../shared/util/json.ts";
import type { JsonReply } from "../../support/cluster/http-json.ts";
import { replyOrReason } from "../../support/cluster/http-json.ts";
import type { CommandAnswer } from "./command-answer.ts";
import { readAnswer } from "./command-answer.ts";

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
/**
 * The sets of JSON fields to try for a command. The first set has all names, because a program may silently append an empty
 * command if the field that it expects is absent.
 */
const FIELDS = [
  ["cmd", "command", "key", "value"],
  ["cmd", "command"],
  ["cmd"],
  ["command"],
  ["key", "value"],
];
/** The separators to try between key and value: `SET x=5`, `SET x = 5`, `SET x 5`. */
const SPELLINGS = ["=", " = ", " "];
const UNKNOWN_ROUTE = "/no-such-route";
const NO_ROUTE = [404, 405, 501];
const OTHER_FIELDS = [400, 422];
const RAFT_WORDS = /leader|majority|quorum|commit|replicat|time.?out/i;
const MAX_GUESSES = 4;

type ReplyOrReason = JsonReply | string;

/** A command as it was sent, with its answer. */
export interface SentCommand extends CommandAnswer {
  readonly path: string;
  readonly body: string;
  /** The answer may mean that the program did not understand the command. */
  readonly isUnexplained: boolean;
}

/** Sends commands, and finds by trial which route, fields and syntax the program accepts. */
export class CommandSender {
  /** The route for commands, or null until a command has been accepted. */
  route: string | null = null;
  /** Why no command can be sent, or null if no obstacle is known. */
  obstacle: string | null = null;
  /**
   * Recent requests whose command format the lab only guessed, for the report to quote if one may have crashed a node. These
   * are the last request that reached a node, and the unanswered requests directly before it.
   */
  guesses: readonly string[] = [];
  #unanswered: readonly string[] = [];
  readonly #routes: readonly string[];
  #fields: readonly (readonly string[])[];
  #spellings = SPELLINGS;
  #firstSpelling = 0;
  /** The program's response to a route that certainly does not exist. */
  #toUnknownRoute: string | undefined;

  constructor(route?: string, field?: string) {
    this.#routes = route === undefined ? ROUTES : [route];
    this.#fields = field === undefined ? FIELDS : [[field]];
  }

  /** Switches to the next command syntax. Returns false, and starts over, when all have been tried. */
  nextSpelling(): boolean {
    this.#firstSpelling = (this.#firstSpelling + 1) % SPELLINGS.length;
    this.#spellings = SPELLINGS.slice(this.#firstSpelling);
    this.route = null;
    return this.#firstSpelling > 0;
  }

  /** Sends a command, trying routes and formats until one is known. Never rejects. */
  async send(url: string, command: string, timeoutMs: number, query = ""): Promise<SentCommand> {
    let obstacle = `no route for commands was found; tried POST ${this.#routes.join(", ")}`;
    routes: for (const route of this.route === null ? this.#routes : [this.route]) {
      for (const fields of this.#fields) {
        let first: { readonly reply: ReplyOrReason; readonly sent: SentCommand } | undefined;
        for (const spelling of this.#spellings) {
          const body = bodyOf(command, fields, spelling);
          const reply = await this.#post(url, route + query, body, timeoutMs);
          const sent = sentCommand(route + query, body, reply);
          if (this.route !== null) return sent;
          if (!first && (await this.#isAbsent(url, route, reply, sent, timeoutMs))) continue routes;
          if (sent.outcome !== "failed")
            [this.route, this.#fields, this.#spellings] = [route, [fields], [spelling]];
          // A refused connection means that the node has exited since the first syntax was tried. Report that first request,
          // which the node did receive.
          if (first && isRefused(reply)) return { ...first.sent, isUnexplained: false };
          if (!sent.isUnexplained) return sent;
          first ??= { reply, sent };
        }
        const { reply, sent } = first!;
        if (typeof reply === "string" || !OTHER_FIELDS.includes(reply.status)) return sent;
        obstacle = `POST ${route} did not accept the fields "cmd", "command", or "key" with "value" (${sent.text})`;
      }
    }
    this.obstacle = obstacle;
    return { outcome: "no-route", text: obstacle, path: "", body: "", isUnexplained: true };
  }

  async #post(url: string, path: string, body: unknown, timeoutMs: number): Promise<ReplyOrReason> {
    const reply = await replyOrReason(url + path, { body, timeoutMs });
    if (this.route !== null || isRefused(reply)) return reply;
    const request = `POST ${path} ${JSON.stringify(body)}`;
    const isAnswered = typeof reply !== "string";
    this.#unanswered = isAnswered ? [] : [...new Set([...this.#unanswered, request])].slice(-MAX_GUESSES);
    if (!isAnswered) this.guesses = this.#unanswered;
    else if (path !== UNKNOWN_ROUTE) this.guesses = [request];
    return reply;
  }

  /**
   * Whether the response means that the route does not exist. Checking for 404 is not enough: programs on Python's
   * http.server often close the connection instead, or respond with 200. So an unclear response is compared with the
   * response to a made-up route.
   */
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
      if (answer.outcome !== "failed" && Object.keys(fieldsOf(reply.body)).length > 0) return false;
    }
    const reaction = (given: ReplyOrReason, to: string) =>
      JSON.stringify(typeof given === "string" ? given : [given.status, given.body]).replaceAll(to, "");
    this.#toUnknownRoute ??= reaction(await this.#post(url, UNKNOWN_ROUTE, {}, timeoutMs), UNKNOWN_ROUTE);
    // The route is absent if the node treats it like the made-up route. A missing response does not count, because a hung or
    // dead node is silent on every route.
    return !isSilent(reply) && reaction(reply, route) === this.#toUnknownRoute;
  }
}

function bodyOf(command: string, fields: readonly string[], spelling: string): Record<string, unknown> {
  const [, key, value] = command.split(/[ =]/);
  const spelled = command.replace("=", spelling);
  const values: Record<string, unknown> = { cmd: spelled, command: spelled, key, value };
  return Object.fromEntries(fields.map((field) => [field, values[field]]));
}

function sentCommand(path: string, body: unknown, reply: ReplyOrReason): SentCommand {
  const answer: CommandAnswer =
    typeof reply === "string" ? { outcome: "failed", text: reply } : readAnswer(reply);
  const isUnexplained = answer.outcome === "failed" && !isSilent(reply) && !RAFT_WORDS.test(answer.text);
  return { ...answer, path, body: JSON.stringify(body), isUnexplained };
}

function isRefused(reply: ReplyOrReason): boolean {
  return typeof reply === "string" && /refused/i.test(reply);
}

/** Whether the request got no response, and the node did not close the connection either. */
function isSilent(reply: ReplyOrReason): boolean {
  return typeof reply === "string" && !/hang up|reset/i.test(reply);
}
